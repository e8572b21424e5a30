//! Where hosts come from, and the file that lists such sources.

use super::{Host, table};
use serde::Deserialize;
use serde_json::{Map, Value};
use std::fmt;
use std::path::{Path, PathBuf};

/// A file of sources.
#[derive(Debug, Default)]
pub struct Settings {
    /// In the order in which they are merged.
    pub sources: Vec<Source>,
    /// The groups that come first. They exist even without hosts.
    pub groups: Vec<String>,
    /// Variables for the hosts that lack them.
    pub vars: Map<String, Value>,
}

/// A list of hosts.
#[derive(Clone, Debug)]
pub enum Source {
    /// The nodes of an agent's cluster.
    Cluster,
    /// A CSV file.
    Csv(PathBuf),
    /// A file of Terraform, and whether private addresses are preferred.
    Terraform(PathBuf, bool),
    /// A query.
    Sql(Database, String),
}

/// A database, which its own client program asks.
#[derive(Clone, Debug)]
pub enum Database {
    /// Its file.
    Sqlite(PathBuf),
    /// A URL or a connection string, without a password.
    Postgres(String),
    /// An option file, as `~/.my.cnf`.
    Mariadb(PathBuf),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsFile {
    sources: Vec<Value>,
    groups: Option<Vec<String>>,
    vars: Option<Map<String, Value>>,
}

impl Settings {
    /// Reads YAML. `folder`: where its relative paths start.
    pub fn parse(text: &str, folder: &Path) -> Result<Settings, String> {
        let SettingsFile { sources, groups, vars } = serde_saphyr::from_str(text).map_err(|error| {
            let line = error.location().map(|at| format!("line {}: ", at.line())).unwrap_or_default();
            // The parser's own message would quote the line, which may have a password.
            let has_tabs = text.lines().any(|line| line.starts_with('\t'));
            let hint = if has_tabs { "; indent with spaces, not tabs" } else { "" };
            format!("{line}expected YAML with a list of `sources`, and optionally `groups` and `vars`{hint}")
        })?;
        let groups = groups.unwrap_or_default();
        let vars = vars.unwrap_or_default();
        let sources =
            (1..).zip(&sources).map(|(at, it)| Source::parse(it, folder).map_err(|why| format!("source {at}: {why}")));
        let defaults = Host { name: "all".to_owned(), vars, ..Host::default() }
            .checked()
            .map_err(|why| format!("`vars`: {why}"))?;
        Ok(Settings { sources: sources.collect::<Result<_, _>>()?, groups, vars: defaults.vars })
    }
}

impl Source {
    fn parse(entry: &Value, folder: &Path) -> Result<Source, &'static str> {
        let pairs = entry.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value.as_str()));
        let mut pairs: Vec<_> = pairs.collect();
        pairs.sort_by_key(|(key, _)| matches!(*key, "query" | "address"));
        let sql = |database, query: &str| Source::Sql(database, query.to_owned());
        Ok(match pairs[..] {
            [] if entry == "cluster" => Source::Cluster,
            [("csv", Some(file))] => Source::Csv(folder.join(file)),
            [("terraform", Some(file))] | [("terraform", Some(file)), ("address", Some("public"))] => {
                Source::Terraform(folder.join(file), false)
            }
            [("terraform", Some(file)), ("address", Some("private"))] => Source::Terraform(folder.join(file), true),
            [("postgres", Some(url)), ..] if has_password(url) => {
                return Err(
                    "other users could see this password in the process list; put it into ~/.pgpass or PGPASSWORD",
                );
            }
            [("postgres", Some(url)), ("query", Some(query))] => sql(Database::Postgres(url.to_owned()), query),
            [("mariadb", Some(url)), ..] if url.contains("://") => {
                return Err("`mariadb` takes an option file, not a URL");
            }
            [("mariadb", Some(file)), ("query", Some(query))] => sql(Database::Mariadb(folder.join(file)), query),
            [("sqlite", Some(file)), ("query", Some(query))] => sql(Database::Sqlite(folder.join(file)), query),
            [("terraform", _), ("address", _)] => return Err("`address` is `public` or `private`"),
            [("sqlite" | "postgres" | "mariadb", _)] => return Err("a database needs a `query`"),
            [("mysql", _), ..] => return Err("write `mariadb`, also for MySQL"),
            _ => {
                return Err(
                    "write `cluster`, `csv: FILE`, `terraform: FILE` with or without `address: private`, or a `query` \
                            with `sqlite: FILE`, `postgres: URL` or `mariadb: FILE`",
                );
            }
        })
    }
}

impl Database {
    /// Reads what its client has printed. Some print no titles if there are no rows.
    pub fn hosts(&self, output: &str) -> Result<Vec<Host>, String> {
        match self {
            _ if output.trim().is_empty() => Ok(Vec::new()),
            Database::Sqlite(_) | Database::Postgres(_) => table::from_csv(output),
            Database::Mariadb(_) => table::from_batch(output),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Cluster => f.write_str("the cluster"),
            Source::Csv(path) | Source::Terraform(path, _) => path.display().fmt(f),
            Source::Sql(Database::Sqlite(path), _) => write!(f, "sqlite {}", path.display()),
            Source::Sql(Database::Postgres(url), _) => write!(f, "postgres {url}"),
            Source::Sql(Database::Mariadb(path), _) => write!(f, "mariadb {}", path.display()),
        }
    }
}

fn has_password(url: &str) -> bool {
    let login = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
    login.is_some_and(|(login, _)| login.contains(':')) || url.replace(' ', "").contains("password=")
}
