//! The identity of data after a restore or a move: its markers, and the records of its slots.

use super::target::locations_of;
use regrow_model::backup::Restore;
use regrow_model::data::{Dataset, FileSystem, Marker};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::{InstanceId, Name, Revision, Time, View};
use regrow_scheduler::data;
use regrow_scheduler::data_slot::contains;

/// Chooses the markers that the nodes write on the restored data. Without one, it could later pass for any generation.
pub(super) fn choose_markers(view: &View, restore: &mut Restore) {
    for part in &mut restore.parts {
        let slots = restore.instances.iter().filter(|(_, node)| **node == part.node);
        let records = slots.filter_map(|(id, _)| data::of(view, id));
        let mut datasets = Vec::from_iter(records.flat_map(|data| &data.value.datasets));
        datasets.retain(|dataset| part.contents.keys().any(|outer| contains(outer, &dataset.location)));
        // The newest one of each location counts.
        datasets.sort_by_key(|dataset| dataset.marker.generation);
        for dataset in datasets {
            part.markers.insert(dataset.location.clone(), next_marker(view, dataset));
        }
    }
}

/// Ties a slot to the node with the restored data, and records that data as a new generation.
///
/// It confirms nothing else. So the next start still refuses an empty mount point, an old copy, and data that has stayed behind.
pub(super) fn adopt(view: &View, restore: &Restore, id: &InstanceId, node: &Name, now: Time) -> Option<Change> {
    let before = data::of(view, id)?;
    let mut data = Data { awaits_restore: false, ..Data::clone(before) };
    let has_moved = before.node != *node;
    if has_moved {
        data = Data { datasets: data.datasets, ..Data::on(node, &restore.cause, now) };
    }
    // The plan has warned that the slot starts without the data that no backup has.
    let leaves_lost_node = has_moved && restore.moves_from.is_none();
    let given_up = if leaves_lost_node { locations_of(view, [id]) } else { Vec::new() };

    for old in before.datasets.iter().filter(|dataset| dataset.node == before.node) {
        let mut new = next_generation(view, before.current(&old.location)?, node, now);
        let mut parts = restore.parts.iter().filter(|part| part.node == *node);
        let restored = parts.find_map(|part| {
            let (location, content) = part.contents.iter().find(|(outer, _)| contains(outer, &old.location))?;
            Some((part, location, content))
        });
        match restored {
            Some((part, location, content)) => {
                new.marker = part.markers.get(&old.location).copied().unwrap_or(new.marker);
                // The size of an outer folder says nothing about an inner one.
                new.has_files = *location == old.location && content.bytes > 0;
                // The files have the user of the backup. If the slot has another by now, its next start gives them to that.
                if part.instance == *id {
                    new.user = content.user.or(new.user);
                    new.began_empty = true;
                }
            }
            None if given_up.contains(&&old.location) => {}
            None => continue,
        }
        data.put(new);
    }
    Some(Change::Put(Record::Data(id.clone(), data)))
}

/// The result has no files.
fn next_generation(view: &View, current: &Dataset, node: &Name, now: Time) -> Dataset {
    Dataset {
        node: node.clone(),
        marker: next_marker(view, current),
        since: now,
        has_files: false,
        is_restored: true,
        file_system: FileSystem::default(),
        successor: None,
        ..current.clone()
    }
}

fn next_marker(view: &View, current: &Dataset) -> Marker {
    // After a restore of the store, its revision can be below a generation.
    let last = current.marker.generation.max(view.revision);
    Marker { id: current.marker.id, generation: Revision(last.0.saturating_add(1)) }
}
