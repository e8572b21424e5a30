//! The backup that a user means.

use crate::error::BackupError;
use crate::selection::Selection;
use regrow_model::backup::{BackupPlace, ListedBackup, RepositoryAddress};
use regrow_model::{InstanceId, View};
use regrow_scheduler::data_slot::{BackupChoice, responds, with_backups};

/// The backups to copy into a local folder. Their slots and their app need not exist any more.
pub fn downloads(view: &View, selection: &Selection, choice: &BackupChoice) -> Result<Vec<ListedBackup>, BackupError> {
    if *selection == Selection::default() {
        return Err(BackupError::NothingSelected);
    }
    let mut chosen = Vec::new();
    for of_slot in selection.repositories(view).chunk_by(|left, right| left.0 == right.0) {
        let id = of_slot[0].0;
        let backups = of_slot.iter().flat_map(|(_, repository)| with_backups(repository));
        if let Some((repository, backup)) = choice.among(backups) {
            check_reachable(view, id, &repository.address)?;
            chosen.push(ListedBackup {
                instance: id.clone(),
                repository: repository.address.clone(),
                backup: backup.clone(),
            });
        }
    }
    if chosen.is_empty() { Err(BackupError::NoBackup) } else { Ok(chosen) }
}

pub(super) fn check_reachable(view: &View, id: &InstanceId, address: &RepositoryAddress) -> Result<(), BackupError> {
    match &address.place {
        BackupPlace::Node(node) if !responds(view, node) => {
            Err(BackupError::BackupUnreachable { instance: id.clone(), node: node.clone() })
        }
        BackupPlace::Node(_) | BackupPlace::Offsite(_) => Ok(()),
    }
}
