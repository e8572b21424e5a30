//! The store's backups, as `regrow status` and the API show them.

use crate::backup;
use regrow_model::observed::BackupFile;
use regrow_model::{Name, Time, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The store's backups on a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BackupStatus {
    /// The node.
    pub node: Name,
    /// The newest backup.
    pub newest: Option<BackupFile>,
    /// Why backups fail, or how old the newest is if it is too old; `None`: all is well.
    pub problem: Option<String>,
}

/// The nodes that write backups, if the spec orders any.
pub(super) fn backups(view: &View, now: Time) -> Vec<BackupStatus> {
    let writers = backup::writers(view).into_iter().filter(|node| backup::next(view, node).is_some());
    let status = |node: &Name| BackupStatus {
        node: node.clone(),
        newest: view.backups.get(node).and_then(|last| last.newest.clone()),
        problem: backup::problem(view, node, now),
    };
    writers.map(status).collect()
}
