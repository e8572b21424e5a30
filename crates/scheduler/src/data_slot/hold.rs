//! When a backup or a restore keeps a slot from starting, and what a user can do about it.

use super::{DataSlot, all, is_gone, named_locations, newest_usable, overlap};
use crate::data;
use regrow_model::app::App;
use regrow_model::backup::{Restore, RestorePart};
use regrow_model::primary::PrimaryState;
use regrow_model::{Entry, InstanceId, Name, View};

/// Why a backup or a restore keeps a slot from starting, if one does.
pub fn hold_reason(view: &View, id: &InstanceId) -> Option<String> {
    if is_held(view, id) {
        return Some("it is stopped for a backup of its data".to_owned());
    }
    let mut holding = view.restores.values().filter(|restore| restore.holds_instances());
    let concerns = |restore: &&Entry<Restore>| restore.instances.contains_key(id) || could_use(view, restore, id);
    let Some(restore) = holding.find(concerns) else { return awaiting_reason(view, id) };
    let work = match &restore.moves_from {
        Some(from) => format!("its data is being moved away from {from}"),
        None => "its data is being restored from a backup".to_owned(),
    };
    Some(match &restore.problem {
        Some(problem) => format!("{work}, which keeps failing: {problem}"),
        None => work,
    })
}

/// Whether a backup keeps a slot from starting.
pub fn is_held(view: &View, id: &InstanceId) -> bool {
    view.backup_stops.values().any(|stop| stop.instances.contains(id))
}

/// Whether a restore of a slot's data has begun, and has not ended.
pub fn is_involved(view: &View, id: &InstanceId) -> bool {
    view.restores.values().any(|restore| restore.is_active() && restore.instances.contains_key(id))
}

/// Whether a slot still needs its data after `regrow cluster restore`.
pub fn is_awaited(view: &View, id: &InstanceId) -> bool {
    view.data.get(id).is_some_and(|data| data.awaits_restore)
}

/// The command that starts a slot of a lost node elsewhere, if it has a backup. A plan keeps this text, so it has no age.
pub fn restore_hint(view: &View, id: &InstanceId) -> Option<String> {
    if view.data_backups.is_empty() {
        return None;
    }
    let data = data::of(view, id)?;
    let uses = |slot: &DataSlot| slot.sources.iter().any(|source| data.current(&source.location).is_some());
    let slots = all(view);
    slots.iter().filter(|slot| slot.node == data.node && uses(slot)).find_map(|slot| hint_for(view, slot))
}

/// The same for a slot with its sources.
pub fn hint_for(view: &View, slot: &DataSlot) -> Option<String> {
    let has_primary = PrimaryState::of_group(view, &slot.id.group).is_some_and(|primary| primary.is_confirmed());
    if has_primary && is_gone(view, &slot.node) {
        // The primary has newer data than any backup.
        return None;
    }
    let (_, backup) = newest_usable(view, slot)?;
    let selection = match slot.app.as_ref().and_then(|app| App::of(view, app)) {
        Some(app) => format!("--app {}", app.shown_name()),
        None => format!("--group {}", slot.id.group),
    };
    let place = if is_gone(view, &slot.node) { " elsewhere," } else { "" };
    Some(format!("`regrow backup restore {selection} --lost` starts it{place} on its backup of {}", backup.at.utc()))
}

/// The node that gets a part, and the one that a move copies it from.
pub fn nodes_of<'a>(restore: &'a Restore, part: &'a RestorePart) -> impl Iterator<Item = &'a Name> {
    std::iter::once(&part.node).chain(&restore.moves_from)
}

fn awaiting_reason(view: &View, id: &InstanceId) -> Option<String> {
    if !is_awaited(view, id) {
        return None;
    }
    if is_involved(view, id) {
        return Some("its data is being restored from a backup".to_owned());
    }
    let hint = restore_hint(view, id).map(|hint| format!("{hint}; ")).unwrap_or_default();
    Some(format!("its data is not restored yet; {hint}`regrow data accept {id}` starts it without that data"))
}

/// Whether a slot could start on the data of a restore. After a rename, the restore does not list it.
fn could_use(view: &View, restore: &Restore, id: &InstanceId) -> bool {
    let home = data::of(view, id).map(|data| &data.value.node);
    let named = named_locations(view, id);
    let is_near = |part: &&RestorePart| home.is_none_or(|home| nodes_of(restore, part).any(|node| node == home));
    let mut replaced = restore.parts.iter().filter(is_near).flat_map(|part| part.contents.keys());
    replaced.any(|location| named.iter().any(|own| overlap(location, &own.name)))
}
