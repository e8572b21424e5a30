//! Reads all sources side by side, and merges them in their order.

use crate::client::sources::{Cache, query};
use crate::decide::sources::{Host, HostList, Inventory, Settings, Source, cluster, table, terraform};
use clap::Args;
use regrow_api::wire::members::MemberLine;
use regrow_client::connection::Client;
use regrow_client::credentials::data_folder;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::target::Target;
use regrow_control::status::hosts::{ClusterHost, ClusterHosts};
use regrow_model::{Digest, Name};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The variables that choose a database beside its settings.
const DATABASE_VARIABLES: [&str; 7] =
    ["PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGSERVICE", "MYSQL_HOST", "MYSQL_TCP_PORT"];

/// An older answer may name addresses that belong to somebody else by now.
const LAST_ANSWER_AGE_MAX: Duration = Duration::from_hours(1);

#[derive(Args)]
pub(super) struct Sources {
    /// `cluster`, a *.csv file, a *.tfstate or *.json file of Terraform, or a file that lists sources. Can be repeated; later ones win
    #[arg(long, env = "REGROW_INVENTORY", value_name = "SOURCE", default_value = "cluster")]
    from: Vec<PathBuf>,
    /// Fail if a source cannot be read, instead of using its good answer of the last hour
    #[arg(long)]
    strict: bool,
}

impl Sources {
    pub(super) async fn read(&self, target: &Target, with_failed: bool) -> Result<Inventory, Failure> {
        let mut all = Settings::default();
        for path in &self.from {
            let Settings { sources, groups, vars } = settings(path)?;
            all.sources.extend(sources);
            all.groups.extend(groups);
            all.vars.extend(vars);
        }
        let answers =
            futures_util::future::join_all(all.sources.iter().map(|source| read(source, target, with_failed)));
        let mut inventory = Inventory::new(&all.groups);
        for (source, answer) in all.sources.iter().zip(answers.await) {
            let hosts = self.or_last(source, answer, &cache(source, target, with_failed))?;
            if hosts.is_empty() {
                say(format!("Warning: {source} has no hosts."));
            }
            hosts.into_iter().for_each(|host| inventory.add(host));
        }
        inventory.set_defaults(&all.vars);
        Ok(inventory)
    }

    fn or_last(
        &self,
        source: &Source,
        answer: Result<Vec<Host>, Failure>,
        cache: &Cache,
    ) -> Result<Vec<Host>, Failure> {
        let failure = match answer {
            Ok(hosts) => {
                cache
                    .write(&hosts)
                    .unwrap_or_else(|error| say(format!("Warning: cannot keep the answer of {source}: {error}")));
                return Ok(hosts);
            }
            Err(failure) => failure,
        };
        let code = failure.code;
        let message = failure.to_string();
        let message = if message.contains(&source.to_string()) { message } else { format!("{source}: {message}") };
        let last = cache.read().filter(|(_, age)| !self.strict && *age <= LAST_ANSWER_AGE_MAX);
        let (hosts, age) = last.ok_or_else(|| Failure::new(code, &message))?;
        let age = humantime::format_duration(Duration::from_secs(age.as_secs()));
        say(format!("Warning: {message}\n  using its last good answer, which is {age} old"));
        Ok(hosts)
    }
}

fn settings(named: &Path) -> Result<Settings, Failure> {
    let path = std::path::absolute(named).map_err(Failure::usage)?;
    let source = match path.extension().unwrap_or_default().to_ascii_lowercase().to_str() {
        _ if named.as_os_str() == "cluster" => Source::Cluster,
        Some("csv" | "tsv") => Source::Csv(path),
        Some("tfstate" | "json") => Source::Terraform(path, false),
        Some("db" | "sqlite" | "sqlite3") => {
            let help = "name it in a file of sources, as `{sqlite: FILE, query: SELECT …}`";
            return Err(Failure::usage(format!("{} is a database: {help}", named.display())));
        }
        _ => {
            let parsed = Settings::parse(&text(named)?, path.parent().unwrap_or(&path));
            return parsed.map_err(|why| Failure::usage(format!("{}: {why}", named.display())));
        }
    };
    Ok(Settings { sources: vec![source], ..Settings::default() })
}

async fn read(source: &Source, target: &Target, with_failed: bool) -> Result<Vec<Host>, Failure> {
    let HostList { hosts, left_out } = match source {
        Source::Cluster => cluster::hosts(members(&target.client()?).await?, with_failed),
        Source::Csv(path) => table::from_csv(&text(path)?).map_err(Failure::usage)?.into(),
        Source::Terraform(path, private) => terraform::hosts(&text(path)?, *private).map_err(Failure::usage)?,
        Source::Sql(database, text) => query(database, text).await.map_err(Failure::failed)?.into(),
    };
    left_out.iter().for_each(|why| say(format!("Warning: {source}: {why}.")));
    Ok(hosts)
}

/// The store knows only members whose names could be those of nodes. Gossip also knows `web1.example.com`.
async fn members(client: &Client) -> Result<BTreeMap<String, ClusterHost>, Failure> {
    let (hosts, members) = tokio::join!(client.get::<ClusterHosts>("/api/hosts"), client.get("/api/members"));
    let mut all: BTreeMap<_, _> = hosts?.into_iter().map(|(name, host)| (name.to_string(), host)).collect();
    let members: Vec<MemberLine> = match members {
        // The agent answers, so its gossip is off.
        Err(Failure { code: Code::Unreachable, .. }) => Vec::new(),
        answer => answer?,
    };
    for MemberLine { name, address, status, tags, .. } in members {
        if let (Err(_), Ok(address), false) = (Name::new(&name), address.parse::<SocketAddr>(), status == "left") {
            let (address, failed) = (address.ip().to_string(), status == "failed");
            all.insert(name, ClusterHost { address, failed, tags, ..ClusterHost::default() });
        }
    }
    Ok(all)
}

fn text(path: &Path) -> Result<String, Failure> {
    regrow_text::read(path).map_err(Failure::usage)
}

/// The hosts of production must never stand in for those of a test system.
fn cache(source: &Source, target: &Target, with_failed: bool) -> Cache {
    let place = match source {
        Source::Cluster => {
            let data = || std::path::absolute(data_folder(target.data.as_deref(), false)).unwrap_or_default();
            let context = target.context().ok().flatten().map(|it| format!("context {}", it.name));
            format!(
                "{} {with_failed}",
                context.or(target.agent.clone()).unwrap_or_else(|| data().display().to_string())
            )
        }
        Source::Sql(_, query) => {
            format!("{query} {:?}", BTreeMap::from(DATABASE_VARIABLES.map(|it| (it, std::env::var_os(it)))))
        }
        Source::Terraform(_, private) => private.to_string(),
        Source::Csv(_) => String::new(),
    };
    Cache(Digest::of_json(&(source.to_string(), place)))
}
