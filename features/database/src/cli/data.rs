//! The commands that a manager carries out beside an instance.

use super::selected::{ManagerCommand, SelectedDatabase};
use super::{Consent, DatabaseChoice};
use crate::decide::dump::SOURCE_VARIABLE;
use crate::operation::Operation;
use clap::Args;
use regrow_backup::cli::parse_time;
use regrow_client::clock::now;
use regrow_client::exit::{Failure, print};
use regrow_model::spec::Engine;
use regrow_model::{Name, Time};
use regrow_sys::error::reason;
use std::fs::File;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

const WAY_BACK: &str = "The present data stays on the nodes, and `regrow db undo` returns to it.";

/// Open psql or valkey-cli on the primary
///
/// It has the permissions of the app. The exit code is that of the client.
///
/// Examples:
///   regrow db shell
///   regrow db shell -- -c 'select count(*) from orders'
///   regrow db shell cache -- dbsize
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Shell {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    /// Connect as the superuser
    #[arg(long)]
    admin: bool,
    /// Arguments for the client
    #[arg(last = true)]
    arguments: Vec<String>,
}

/// Write a dump to standard output
///
/// PostgreSQL's is in the format of `pg_dump -Fc`, and Valkey's is an RDB file.
/// With --at, it has the data of an earlier moment, while the present data serves on.
///
/// Examples:
///   regrow db export >shop.dump
///   regrow db export --at 10m -- --table orders --format plain >orders.sql
///   regrow db export | regrow db import - --app staging-shop --yes
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Export {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    /// A time, or an age such as 2h
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// Arguments for pg_dump
    #[arg(last = true)]
    arguments: Vec<String>,
}

/// Replace the data with a dump, or with that of another server
///
/// PostgreSQL takes what pg_dump writes, as SQL or with -Fc or -Ft, also with gzip. The app becomes the owner of
/// all of it, and keeps the sort order, search_path and time zone. The present data serves until the dump is loaded,
/// and stays if that fails. An empty Valkey takes the keys of a running Redis or Valkey, or of an RDB file.
///
/// Examples:
///   regrow db import shop.dump
///   regrow db import --from-env OLD_DATABASE_URL
///   regrow db import --from-env OLD_REDIS_URL --into cache
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Import {
    /// The dump, or `-` for standard input
    #[arg(required_unless_present = "from_env")]
    file: Option<PathBuf>,
    /// Read the server whose URL is in this variable of your shell. The nodes must reach it
    #[arg(long, value_name = "VARIABLE", conflicts_with = "file")]
    from_env: Option<String>,
    /// The database. Default: the app's only one, or its only PostgreSQL
    #[arg(long, value_name = "NAME")]
    pub(super) into: Option<Name>,
    /// For row-level security: the role that the app had on the other server, or `owner`. Repeat it for that role's groups
    #[arg(long, value_name = "ROLE")]
    old_role: Vec<String>,
    /// Accept any certificate of the other server, as Heroku's needs it
    #[arg(long, requires = "from_env")]
    insecure: bool,
    #[command(flatten)]
    consent: Consent,
}

/// Return a PostgreSQL to an earlier moment
///
/// The present data serves until the earlier data is ready. `regrow db ls` shows the moments that can be restored.
/// With --table, the database only gets back a dropped table or its deleted rows, and keeps all later commits.
///
/// Examples:
///   regrow db restore --at 10m
///   regrow db restore --at "2026-12-23 07:00"
///   regrow db restore --at 10m --table orders --table order_lines
#[derive(Args)]
#[command(verbatim_doc_comment, group = clap::ArgGroup::new("moment").required(true))]
pub(super) struct Restore {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    /// A time, or an age such as 2h
    #[arg(long, value_name = "TIME", group = "moment")]
    at: Option<String>,
    /// Only add what this table had then, and lacks now. It can be repeated
    #[arg(long, value_name = "NAME", conflicts_with_all = ["latest", "empty"])]
    table: Vec<String>,
    /// To the last commit in the archive
    #[arg(long, group = "moment")]
    latest: bool,
    /// To an empty database
    #[arg(long, group = "moment")]
    empty: bool,
    #[command(flatten)]
    consent: Consent,
}

/// Return to the data from before the last restore, import or upgrade
///
/// The later data stays on the nodes too, so a second `undo` returns to it.
///
/// Examples:
///   regrow db undo
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Undo {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    #[command(flatten)]
    consent: Consent,
}

/// Delete the data that the nodes keep for `undo`
///
/// Examples:
///   regrow db prune
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Prune {
    #[command(flatten)]
    pub(super) database: DatabaseChoice,
    #[command(flatten)]
    consent: Consent,
}

impl Shell {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        let mut command = ManagerCommand { is_interactive: true, ..ManagerCommand::of(Operation::Shell) };
        command.arguments.extend(self.admin.then(|| "--admin".to_owned()));
        command.arguments.push("--".to_owned());
        command.arguments.extend(self.arguments.iter().cloned());
        database.run(command).await
    }
}

impl Export {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        if std::io::stdout().is_terminal() {
            return Err(Failure::usage("a dump belongs in a file: add `>FILE`"));
        }
        if self.at.is_some() || !self.arguments.is_empty() {
            database.require_postgres()?;
        }
        let mut command = ManagerCommand::of(Operation::Export);
        if let Some(at) = &self.at {
            command.arguments.extend(["--at".to_owned(), past_time(at)?.0.to_string()]);
        }
        command.arguments.push("--".to_owned());
        command.arguments.extend(self.arguments.iter().cloned());
        database.run(command).await
    }
}

impl Import {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        let mut command = ManagerCommand::of(Operation::Import);
        command.arguments.extend(self.old_role.iter().map(|role| format!("--old-role={role}")));
        command.arguments.extend(self.insecure.then(|| "--insecure".to_owned()));
        if let Some(variable) = &self.from_env {
            let unset = |_| Failure::usage("--from-env needs the name of a variable that is set and exported");
            command.environment.insert(SOURCE_VARIABLE.to_owned(), std::env::var(variable).map_err(unset)?);
        }
        let dump = self.file.as_deref().filter(|path| *path != Path::new("-")).map(open_dump).transpose()?;
        let group = database.status.group.clone();
        if database.status.engine == Engine::Postgres {
            self.consent.ask(&format!("This replaces all data of {group}. {WAY_BACK}"))?;
        }
        if let Some(file) = dump {
            rustix::stdio::dup2_stdin(file)
                .map_err(|error| Failure::failed(format!("cannot read the dump: {error}")))?;
        }
        switch(database, command, &format!("{group} serves the imported data.")).await
    }
}

impl Restore {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        database.require_postgres()?;
        let (command, data) = match self.at.as_deref().map(past_time).transpose()? {
            Some(at) if !self.table.is_empty() => return self.restore_tables(database, at).await,
            Some(at) => (ManagerCommand::of(Operation::Restore(Some(at))), format!("the data of {}", at.utc())),
            None if self.latest => {
                (ManagerCommand::of(Operation::Restore(None)), "the newest data of its archive".to_owned())
            }
            None => (ManagerCommand::of(Operation::Empty), "an empty database".to_owned()),
        };
        let group = database.status.group.clone();
        self.consent.ask(&format!("This replaces all data of {group} with {data}. {WAY_BACK}"))?;
        switch(database, command, &format!("{group} serves {data}.")).await
    }

    async fn restore_tables(&self, database: SelectedDatabase<'_>, at: Time) -> Result<(), Failure> {
        let tables = self.table.join(", ");
        self.consent
            .ask(&format!("This adds all rows that {tables} had at {}, and that are missing now.", at.utc()))?;
        let mut command = ManagerCommand::of(Operation::Restore(Some(at)));
        command.arguments.extend(self.table.iter().map(|table| format!("--table={table}")));
        database.run(command).await
    }
}

impl Undo {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        database.require_postgres()?;
        let group = database.status.group.clone();
        self.consent.ask(&format!("This replaces all data of {group}. {}", database.status.report.effect_of_undo()))?;
        switch(database, ManagerCommand::of(Operation::Undo), &format!("{group} serves its earlier data.")).await
    }
}

impl Prune {
    pub(super) async fn run(&self, database: SelectedDatabase<'_>) -> Result<(), Failure> {
        database.require_postgres()?;
        let group = &database.status.group;
        self.consent.ask(&format!("This deletes the earlier data of {group}, so `regrow db undo` has no way back."))?;
        database.run(ManagerCommand::of(Operation::Prune)).await?;
        print(&format!("The nodes now delete the earlier data of {group}. Its backups stay.\n"))
    }
}

/// Runs a command that gives the database other data.
async fn switch(mut database: SelectedDatabase<'_>, command: ManagerCommand, result: &str) -> Result<(), Failure> {
    database.run(command).await?;
    database.wait_for(|_| true).await?;
    print(&format!("{result}\n"))
}

fn open_dump(path: &Path) -> Result<File, Failure> {
    // It may have a password, so no message repeats it.
    if path.to_string_lossy().contains("://") {
        return Err(Failure::usage("put a URL into a variable, and name that with --from-env"));
    }
    if path.is_dir() {
        let advice = "a dump of `pg_dump -Fd` becomes one file with `pg_restore --file shop.sql FOLDER`";
        return Err(Failure::usage(format!("{} is a folder; {advice}", path.display())));
    }
    File::open(path).map_err(|error| Failure::usage(format!("cannot read {}: {}", path.display(), reason(&error))))
}

fn past_time(text: &str) -> Result<Time, Failure> {
    let time = parse_time(text)?;
    if time > now() {
        return Err(Failure::usage(format!("{} is in the future; nothing was changed", time.utc())));
    }
    Ok(time)
}
