//! The record of a slot's data after a restore or a move.

use super::super::slot::contains;
use super::target::locations_of;
use crate::features::data;
use regrow_model::backup::Restore;
use regrow_model::data::{Dataset, FileSystem, Marker};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::{InstanceId, Name, Revision, Time, View};

/// Ties a slot to the node with the restored data, and records that data as a new generation.
///
/// It confirms nothing else. So the next start still refuses an empty mount point, an old copy, and data that has stayed behind.
pub(super) fn adopt(view: &View, restore: &Restore, id: &InstanceId, node: &Name, now: Time) -> Option<Change> {
    let before = data::of(view, id)?;
    let mut data = Data::clone(before);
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
            Some((&part.instance, location, content))
        });
        match restored {
            Some((owner, location, content)) => {
                // The size of an outer folder says nothing about an inner one.
                new.has_files = *location == old.location && content.bytes > 0;
                // The files have the user of the backup. If the slot has another by now, its next start gives them to that.
                if owner == id {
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
    // After a restore of the store, its revision can be below a generation.
    let last = current.marker.generation.max(view.revision);
    Dataset {
        node: node.clone(),
        marker: Marker { id: current.marker.id, generation: Revision(last.0.saturating_add(1)) },
        since: now,
        has_files: false,
        is_restored: true,
        file_system: FileSystem::default(),
        successor: None,
        ..current.clone()
    }
}
