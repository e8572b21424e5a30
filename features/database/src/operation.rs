//! The operations that a database's manager carries out beside one of its instances, for `regrow db` and the web page.

use regrow_database_planner::DatabaseStatus;
use regrow_model::database::MANAGER_COMMAND;
use regrow_model::sandbox::MANAGER_PROGRAM;
use regrow_model::{InstanceId, Time};
use regrow_scheduler::group::one_off::Request;

pub use crate::decide::dump::SOURCE_VARIABLE;

/// Each is a command of the manager.
pub enum Operation {
    /// Open the engine's client.
    Shell,
    /// Write a dump.
    Export,
    /// Load a dump, or the data of the server in [`SOURCE_VARIABLE`].
    Import,
    /// Return to this moment; `None`: to the last commit in the archive.
    Restore(Option<Time>),
    /// Switch to an empty database.
    Empty,
    /// Return to the data from before the last switch.
    Undo,
    /// Delete the data that is kept for `Undo`.
    Prune,
    /// Hand over from this primary.
    Switchover(InstanceId),
    /// Force a new primary.
    Promote,
    /// Make the unlogged tables that have rows logged.
    LogTables,
    /// Convert the data to this major version.
    Upgrade(u32),
}

impl Operation {
    /// The command in the database's group, beside the primary if that responds. `None`: no node of the database responds.
    pub fn request(&self, database: &DatabaseStatus) -> Option<Request> {
        let primary = database.primary.as_ref().filter(|primary| database.reachable.contains(primary));
        let instance = primary.or(database.reachable.first())?;
        let mut command = vec![MANAGER_PROGRAM.to_owned(), MANAGER_COMMAND.to_owned(), self.verb().to_owned()];
        if let Some((flag, value)) = self.flag() {
            command.extend([flag.to_owned(), value]);
        }
        Some(Request { command, slot: Some(instance.slot), ..Request::default() })
    }

    fn verb(&self) -> &'static str {
        match self {
            Operation::Shell => "shell",
            Operation::Export => "export",
            Operation::Import => "import",
            Operation::Restore(_) => "restore",
            Operation::Empty => "empty",
            Operation::Undo => "undo",
            Operation::Prune => "prune",
            Operation::Switchover(_) => "switchover",
            Operation::Promote => "promote",
            Operation::LogTables => "log-tables",
            Operation::Upgrade(_) => "upgrade",
        }
    }

    fn flag(&self) -> Option<(&'static str, String)> {
        match self {
            Operation::Restore(Some(at)) => Some(("--at", at.0.to_string())),
            Operation::Switchover(from) => Some(("--from", from.to_string())),
            Operation::Upgrade(version) => Some(("--to", version.to_string())),
            _ => None,
        }
    }
}
