//! The changes of the cluster that get in the way of a restore or a move after its start.

use regrow_model::backup::Restore;
use regrow_model::{InstanceId, Name, View};
use regrow_scheduler::data_slot::{contains, is_gone, nodes_of, users_of};
use regrow_scheduler::{data, data_slot as slot};

/// Why a restore or a move must not replace any data.
#[derive(Debug, thiserror::Error)]
pub(super) enum Conflict {
    #[error("the node {0} has failed")]
    NodeFailed(Name),
    #[error("the data of {0} is on {1}, which responds again")]
    NodeReturned(InstanceId, Name),
    #[error("{0} was added to its data meanwhile")]
    DataAdded(String),
    #[error("{0} was renamed or removed meanwhile")]
    SlotRemoved(InstanceId),
    #[error("{0} was tied to another node meanwhile")]
    SlotMoved(InstanceId),
    #[error("{0} has begun to use the same paths")]
    NewUser(InstanceId),
}

/// The first conflict.
pub(super) fn find(view: &View, restore: &Restore) -> Option<Conflict> {
    let mut nodes = restore.parts.iter().flat_map(|part| nodes_of(restore, part));
    if let Some(node) = nodes.find(|node| is_gone(view, node)) {
        return Some(Conflict::NodeFailed(node.clone()));
    }
    of_slots(view, restore)
}

/// The first conflict that is no failure of a node.
pub(super) fn of_slots(view: &View, restore: &Restore) -> Option<Conflict> {
    for part in &restore.parts {
        if !view.groups.contains_key(&part.instance.group) {
            return Some(Conflict::SlotRemoved(part.instance.clone()));
        }
        let locations = Vec::from_iter(part.contents.keys());
        let mut users = nodes_of(restore, part).flat_map(|node| users_of(view, node, &locations));
        if let Some(id) = users.find(|id| !restore.instances.contains_key(id)) {
            return Some(Conflict::NewUser(id));
        }
    }
    match &restore.moves_from {
        Some(from) => of_move(view, restore, from),
        // The node that returns may have only half of an earlier restore.
        None if restore.keeps_stopped => None,
        None => returned_node(view, restore),
    }
}

fn of_move(view: &View, restore: &Restore, from: &Name) -> Option<Conflict> {
    let copied = Vec::from_iter(restore.parts.iter().flat_map(|part| part.contents.keys()));
    let moving = slot::all(view).into_iter().filter(|slot| restore.instances.contains_key(&slot.id));
    let mut locations = moving.flat_map(|slot| slot.sources).map(|source| source.location);
    if let Some(new) = locations.find(|location| !copied.iter().any(|outer| contains(outer, location))) {
        return Some(Conflict::DataAdded(new));
    }
    let has_left = |id: &&InstanceId| data::of(view, id).is_some_and(|data| data.node != *from);
    restore.instances.keys().find(has_left).cloned().map(Conflict::SlotMoved)
}

/// A lost node that is back has newer data than any backup.
fn returned_node(view: &View, restore: &Restore) -> Option<Conflict> {
    restore.instances.iter().find_map(|(id, target)| {
        let home = &data::of(view, id)?.node;
        let has_returned = home != target && !is_gone(view, home);
        has_returned.then(|| Conflict::NodeReturned(id.clone(), home.clone()))
    })
}
