//! Rules of the store's settings.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::field;
use regrow_model::limits::BACKUP_INTERVAL_MIN;
use regrow_model::spec::Store;

pub(super) fn check(store: &Store, at: &At<'_>, wrong: &mut Wrongs) {
    let Some(backup) = &store.backup else { return };
    let at = at.get("backup");
    let every = at.get("every");
    if backup.every.0 < BACKUP_INTERVAL_MIN {
        wrong.value(&every, format!("the store cannot be backed up every {}", backup.every), "the shortest is 1s");
    }
    field::span(&every, backup.every, wrong);
    field::path(&at.get("to"), &backup.to, wrong);
}
