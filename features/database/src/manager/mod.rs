//! The program in the sandbox of a database: Regrow's own binary, with the database's user and token.
//!
//! `member` and `archive` are the instances. The other commands run beside them, as `regrow shell` does.

mod context;
mod error;
mod postgres;
mod problem_log;
mod program;
mod runtime;
mod scratch;
mod store;
mod valkey;

use crate::decide::settings::Settings;
use clap::Parser;
use context::Manager;
use error::ManagerError;
use regrow_client::exit::{Failure, report};
use regrow_model::database::UNUSABLE_COPY_CODE;
use regrow_model::spec::Engine;
use regrow_model::{InstanceId, Time};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

pub use regrow_model::database::MANAGER_COMMAND as COMMAND;

/// Releases and clients name these commands, so they stay as they are.
#[derive(Parser)]
#[command(name = COMMAND, no_binary_name = true)]
enum Verb {
    /// Run one instance of the database
    Member,
    /// Run the archive of a PostgreSQL
    Archive,
    /// Wait until the archive has all commits
    Flush,
    /// Write a consistent copy of this Valkey's files into an empty folder
    Snapshot { folder: PathBuf },
    /// Start a separate server on a restored copy of this instance's folder, and read from it
    Open { folder: PathBuf },
    /// Make a replica the primary
    Switchover {
        /// The primary
        #[arg(long)]
        from: InstanceId,
        /// Choose this replica if it can take over
        #[arg(long)]
        prefer: Option<InstanceId>,
    },
    /// Make the furthest replica the primary, although it may lack commits
    Promote,
    /// Run the database's own client
    Shell {
        /// As the superuser
        #[arg(long)]
        admin: bool,
        /// For the client
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Write a dump to standard output
    Export {
        /// Of the data of this moment, in milliseconds since 1970
        #[arg(long)]
        at: Option<u64>,
        /// For pg_dump
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Replace the data with the dump on standard input, or with that of another server
    Import {
        /// A role that the app had on the other server
        #[arg(long)]
        old_role: Vec<String>,
        /// Accept any certificate of the other server
        #[arg(long)]
        insecure: bool,
    },
    /// Replace the data with that of the archive
    Restore {
        /// In milliseconds since 1970. Default: all that the archive has
        #[arg(long)]
        at: Option<u64>,
        /// Only add what this table had then, and lacks now
        #[arg(long, requires = "at")]
        table: Vec<String>,
    },
    /// Replace the data with an empty database
    Empty,
    /// Make the unlogged tables that have rows logged, so that a restart keeps those
    LogTables,
    /// Convert the data to another major version
    Upgrade {
        /// Its programs must be installed
        #[arg(long)]
        to: u32,
    },
    /// Return to the previous generation of the data
    Undo,
    /// Delete the earlier generations of the data
    Prune,
}

/// The whole program. `words`: the arguments after [`COMMAND`].
pub fn main(words: impl Iterator<Item = OsString>) -> ExitCode {
    let verb = Verb::parse_from(words);
    let result = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            let result = runtime.block_on(run(verb));
            runtime.shutdown_background();
            result
        }
        Err(error) => Err(error::cannot("start", "the async runtime")(error)),
    };
    let is_unusable = matches!(result, Err(ManagerError::UnusableCopy(_)));
    let code = report(result.map_err(Failure::failed));
    if is_unusable { ExitCode::from(UNUSABLE_COPY_CODE) } else { code }
}

async fn run(verb: Verb) -> Result<(), ManagerError> {
    let manager = Manager::of_environment()?;
    let settings = match verb {
        Verb::Member | Verb::Archive => manager.store.wait_for_settings().await,
        _ => manager.store.settings().await?,
    };
    match settings.engine {
        Engine::Postgres => of_postgres(&manager, &settings, verb).await,
        Engine::Valkey => of_valkey(&manager, &settings, verb).await,
    }
}

async fn of_postgres(manager: &Manager, settings: &Settings, verb: Verb) -> Result<(), ManagerError> {
    let switches_data = match &verb {
        Verb::Restore { table, .. } => table.is_empty(),
        other => matches!(other, Verb::Import { .. } | Verb::Empty | Verb::Upgrade { .. } | Verb::Undo),
    };
    match verb {
        Verb::Snapshot { .. } => Err(ManagerError::OnlyValkey),
        Verb::Open { folder } => postgres::archive::open_copy(manager, settings, &folder).await,
        Verb::Member => postgres::member::run(manager).await,
        Verb::Archive => postgres::archive::run(manager, settings).await,
        Verb::Flush => postgres::archive::flush(manager, settings).await,
        Verb::Switchover { from, prefer } => postgres::switchover::run(manager, settings, &from, prefer.as_ref()).await,
        Verb::Promote => postgres::promotion::run(manager, settings).await,
        Verb::Shell { admin, arguments } => postgres::client::shell(manager, settings, admin, &arguments).await,
        Verb::Export { at: None, arguments } => postgres::client::export(manager, settings, &arguments).await,
        Verb::Export { at: Some(at), arguments } => {
            postgres::restore::export(manager, settings, Time(at), &arguments).await
        }
        Verb::Import { old_role, insecure } => postgres::import::run(manager, settings, &old_role, insecure).await,
        Verb::Restore { at: Some(at), table } if !table.is_empty() => {
            postgres::tables::restore(manager, settings, Time(at), &table).await
        }
        Verb::Restore { at, .. } => postgres::restore::run(manager, settings, at.map(Time)).await,
        Verb::Empty => postgres::founding::start_empty(manager, settings).await,
        Verb::LogTables => postgres::unlogged::run(manager, settings).await,
        Verb::Upgrade { to } => postgres::upgrade::run(manager, settings, to).await,
        Verb::Undo => postgres::operation::undo(manager, settings).await,
        Verb::Prune => postgres::operation::prune(manager, settings).await,
    }?;
    if switches_data {
        postgres::operation::wait_until_serving(manager, settings).await?;
    }
    Ok(())
}

async fn of_valkey(manager: &Manager, settings: &Settings, verb: Verb) -> Result<(), ManagerError> {
    match verb {
        Verb::Member => valkey::member::run(manager, settings).await,
        Verb::Switchover { from, .. } => valkey::client::switchover(manager, settings, &from).await,
        Verb::Shell { admin, arguments } => valkey::client::shell(manager, settings, admin, &arguments).await,
        Verb::Export { .. } => valkey::backup::export(manager, settings).await,
        Verb::Import { insecure, .. } => valkey::import::run(manager, settings, insecure).await,
        Verb::Snapshot { folder } => valkey::backup::snapshot(manager, settings, &folder).await,
        Verb::Open { folder } => valkey::backup::open_copy(settings, &folder).await,
        Verb::Archive
        | Verb::Flush
        | Verb::Promote
        | Verb::Restore { .. }
        | Verb::Empty
        | Verb::LogTables
        | Verb::Upgrade { .. }
        | Verb::Undo
        | Verb::Prune => Err(ManagerError::OnlyPostgres),
    }
}
