//! The node that gets the data of some slots.

use super::pins;
use regrow_model::{InstanceId, Kind, Name, Ref, View};
use regrow_scheduler::data::listing::DataUse;
use regrow_scheduler::data_slot::{overlap, responds, users_of};
use regrow_scheduler::group::room::Bookings;
use regrow_scheduler::{condition, data, release_files};
use std::collections::BTreeMap;

/// The reasons in one message.
const REASONS_MAX: usize = 4;

/// Why a node cannot get the data.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unfit {
    #[error("does not respond")]
    Silent,
    #[error("is drained")]
    Drained,
    #[error("is outside the `placement` of {0}")]
    Placement(Name),
    #[error("has the data of {0} at the same paths")]
    Taken(InstanceId),
    #[error("has a full disk")]
    FullDisk,
    #[error("has no room for the `needs` of {0}")]
    NoRoom(Name),
    #[error("does not have the files of {0} yet")]
    NoFiles(Name),
}

/// The locations that these slots use.
pub(super) fn locations_of<'a, 'b>(view: &'a View, slots: impl IntoIterator<Item = &'b InstanceId>) -> Vec<&'a String> {
    let mut locations = Vec::new();
    for (id, data) in slots.into_iter().filter_map(|id| Some((id, data::of(view, id)?))) {
        let is_used = |node, location: &str| DataUse::of(view, id, data, node, location) != DataUse::Orphaned;
        let used = data.value.datasets.iter().filter(|dataset| is_used(&dataset.node, &dataset.location));
        locations.extend(used.map(|dataset| &dataset.location));
    }
    locations
}

/// The conditions for a restore and for a move. The node must not have the data of other slots at the same locations.
pub(super) fn check(view: &View, users: &[InstanceId], from: &Name, node: &Name) -> Result<(), Unfit> {
    if !responds(view, node) {
        return Err(Unfit::Silent);
    }
    if view.node_goals.contains_key(node) {
        return Err(Unfit::Drained);
    }
    let no_tags = BTreeMap::new();
    let tags = view.tags(node).unwrap_or(&no_tags);
    let mut groups = users.iter().filter_map(|id| view.groups.get_key_value(&id.group));
    // A worker gets a group's secrets only if the spec allows that.
    let is_released = |group: &Name| pins::is_pinned(view, group, from) && !view.is_worker(node);
    if let Some((name, _)) = groups.find(|(name, group)| !group.spec.placement.allows(node, tags) && !is_released(name))
    {
        return Err(Unfit::Placement(name.clone()));
    }
    let locations = locations_of(view, users);
    let overlaps = |other: &String| locations.iter().any(|own| overlap(own, other));
    let arriving = view.restores.values().filter(|restore| restore.is_active()).flat_map(|restore| &restore.parts);
    let arriving = arriving.filter(|part| part.node == *node && part.contents.keys().any(overlaps));
    let mut others = users_of(view, node, &locations).into_iter().chain(arriving.map(|part| part.instance.clone()));
    others.find(|id| !users.contains(id)).map_or(Ok(()), |id| Err(Unfit::Taken(id)))
}

/// Some of the nodes that cannot take the data, each with its reason.
pub(super) struct NoTarget(Vec<(Name, Unfit)>);

impl std::fmt::Display for NoTarget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.0.is_empty() {
            return f.write_str("there is no other node");
        }
        let reasons = Vec::from_iter(self.0.iter().map(|(node, unfit)| format!("{node} {unfit}")));
        f.write_str(&reasons.join("; "))
    }
}

/// `planned`: the slots that the same request moves already.
pub(super) fn for_move(
    view: &View,
    users: &[InstanceId],
    from: &Name,
    wanted: Option<&Name>,
    planned: &BTreeMap<InstanceId, Name>,
) -> Result<Name, NoTarget> {
    let candidates = match wanted {
        Some(node) => vec![node],
        None => Vec::from_iter(view.nodes.keys().filter(|node| *node != from)),
    };
    let mut fit = Vec::new();
    let mut reasons = Vec::new();
    for node in candidates {
        match check(view, users, from, node).and_then(|()| check_startable(view, users, node, planned)) {
            Ok(()) => fit.push(node),
            Err(unfit) => reasons.push((node.clone(), unfit)),
        }
    }
    let best = fit.into_iter().min_by_key(|node| {
        let arriving = planned.iter().filter(|(_, to)| to == node).map(|(id, _)| id);
        let there = Vec::from_iter(view.assignments.ids_on(node).chain(arriving));
        let replicas = there.iter().filter(|id| users.iter().any(|user| user.group == id.group)).count();
        // Workers are trusted less, so data stays on its kind of node.
        (replicas, view.is_worker(node) != view.is_worker(from), there.len())
    });
    reasons.truncate(REASONS_MAX);
    best.cloned().ok_or(NoTarget(reasons))
}

/// A move stops instances that work, so they must be able to start afterwards.
fn check_startable(
    view: &View,
    users: &[InstanceId],
    node: &Name,
    planned: &BTreeMap<InstanceId, Name>,
) -> Result<(), Unfit> {
    if condition::has_full_disk(view, node) {
        return Err(Unfit::FullDisk);
    }
    let mut room = Bookings::of(view);
    let arriving = planned.iter().filter(|(_, to)| *to == node).map(|(id, _)| id);
    for id in arriving.chain(users).filter(|id| view.assignments.contains_key(id)) {
        let Some(group) = view.groups.get(&id.group).filter(|group| !group.spec.once) else { continue };
        if !room.has_room(node, &group.spec) {
            return Err(Unfit::NoRoom(id.group.clone()));
        }
        room.add(node, &group.spec);
        // A worker gets a release only with its first instance.
        if !view.is_worker(node) && release_files::awaited(view, &Ref::new(Kind::Group, &id.group), node).is_some() {
            return Err(Unfit::NoFiles(id.group.clone()));
        }
    }
    Ok(())
}
