//! Groups whose `placement` names only the node with their data, as that of a Compose file's volumes does.
//!
//! Such a pin keeps an app's groups together. It must not keep their data on a node that is lost, or that a user wants to leave.

use regrow_model::app::App;
use regrow_model::spec::NodeSelector;
use regrow_model::{InstanceId, Kind, Name, Ref, View};
use std::collections::BTreeSet;

pub(super) fn is_pinned(view: &View, group: &Name, node: &Name) -> bool {
    let selectors = view.groups.get(group).map(|group| group.spec.placement.nodes.as_slice());
    matches!(selectors, Some([NodeSelector::Name(only)]) if only == node)
}

/// A pinned group, and the groups of its app with the same pin. Empty if it is not pinned to this node.
pub(super) fn together<'a>(view: &'a View, group: &Name, node: &Name) -> Vec<&'a Name> {
    if !is_pinned(view, group, node) {
        return Vec::new();
    }
    let app_of = |group: &Name| App::owning(view, &Ref::new(Kind::Group, group)).map(|app| app.name);
    let app = app_of(group);
    let pinned = view.groups.keys().filter(|other| is_pinned(view, other, node));
    pinned.filter(|other| *other == group || app.is_some() && app_of(other) == app).collect()
}

/// The groups that stay on the node when these slots leave it, because they have a pin and no data.
pub(super) fn left_behind<'a>(view: &'a View, slots: &[InstanceId], node: &Name) -> BTreeSet<&'a Name> {
    let pinned = slots.iter().flat_map(|id| together(view, &id.group, node));
    pinned.filter(|group| !view.groups[*group].spec.has_data() && !view.groups[*group].spec.once).collect()
}

/// What a user has to know when these slots leave their node.
pub(super) fn warnings(view: &View, slots: &[InstanceId], from: &Name, to: &Name) -> Vec<String> {
    let pinned = BTreeSet::from_iter(slots.iter().map(|id| &id.group).filter(|group| is_pinned(view, group, from)));
    let repair = format!("name {to} there, or deploy a Compose file again");
    let moved = pinned.iter().map(|group| format!("the `placement` of {group} still names {from}: {repair}"));
    let behind = left_behind(view, slots, from).into_iter();
    let behind = behind.map(|group| format!("{group} waits for {from}, which its `placement` names: {repair}"));
    moved.chain(behind).collect()
}
