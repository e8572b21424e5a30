//! The leader's decisions about a database beside its settings.

use regrow_model::app::App;
use regrow_model::data::DataState;
use regrow_model::database::{DatabaseRecord, archive_group};
use regrow_model::observed::Role;
use regrow_model::primary::PrimaryState;
use regrow_model::{InstanceId, Name, Standing, Time, View};
use std::time::Duration;

/// A lost archive without a backup starts empty after so long.
const EMPTY_ARCHIVE_AFTER: Duration = Duration::from_secs(5 * 60);
/// One with a backup gets more time for its `restore_lost_after`.
const UNRESTORED_ARCHIVE_AFTER: Duration = Duration::from_secs(60 * 60);

/// Whether nothing is left of a database but its record.
pub(crate) fn is_forgotten(view: &View, name: &Name, record: &DatabaseRecord) -> bool {
    let groups = [name.clone(), archive_group(name)];
    let runs =
        groups.iter().any(|group| view.groups.contains_key(group) || view.assignments_of(group).next().is_some());
    let has_data = view.data.iter().any(|(id, data)| groups.contains(&id.group) && data.state != DataState::Forgotten);
    let may_return = App::of(view, &record.app).is_some_and(|app| {
        let is_busy = app.state.commits.iter().any(|commit| commit.verdict.is_pending());
        let mut released = app.releases().flat_map(|(_, release)| release.settings.databases.values());
        is_busy || released.any(|database| database.name == *name)
    });
    view.unknown.is_empty() && !runs && !may_return && (record.is_temporary || !has_data)
}

/// The archive's slot and a new node for it, if its own is gone for good. The primary then fills it again.
pub(crate) fn archive_move(view: &View, name: &Name, record: &DatabaseRecord, now: Time) -> Option<(InstanceId, Name)> {
    let slot = InstanceId { group: archive_group(name), slot: 0 };
    let node = &view.data.get(&slot).filter(|_| view.groups.contains_key(&slot.group))?.node;
    let verdict = view.members.get(node).filter(|_| !view.nodes.contains_key(node))?;
    let is_gone = verdict.standing == Standing::Left || view.is_lost(node) && !view.node_goals.contains_key(node);
    let catalog = view.data_backups.get(&slot);
    let has_backup = catalog.is_some_and(|catalog| catalog.repositories.iter().any(|known| !known.backups.is_empty()));
    let delay = if has_backup { UNRESTORED_ARCHIVE_AFTER } else { EMPTY_ARCHIVE_AFTER };
    let is_restoring =
        view.restores.values().any(|restore| restore.is_active() && restore.instances.contains_key(&slot));
    let is_held = App::of(view, &record.app)?.is_held(now);
    if !is_gone
        || now < verdict.since.after(delay)
        || is_restoring
        || is_held
        || !PrimaryState::of(view, name)?.is_confirmed()
    {
        return None;
    }
    let healthy = view.endpoints.get(name)?.iter().filter(|(id, _)| view.is_healthy(id));
    let (_, member) = healthy.min_by_key(|(_, endpoint)| endpoint.role == Some(Role::Primary))?;
    Some((slot, member.node.clone()))
}
