//! The identity of instances' data.
//!
//! **Flow.** Before each start, the node prepares the slot's data: it looks at each location, asks [`verdict`]
//! whether the right data is there, and marks it with a new generation. The instance starts when that is recorded. The data
//! of running instances is adopted by a [`survey`]. A change of the spec takes data along to a renamed group, and reports
//! the data that it leaves behind (`edit`).
//!
//! **Guarantees.** No program writes to data that the store does not know. An instance starts on empty, outdated or foreign
//! data only after a confirmation. Nothing here deletes data.
//!
//! **Caveats.** The content is the program's business. Files without a marker count as restored by an operator.

mod edit;
mod expect;
pub mod listing;
mod memory;
mod mounts;
mod request;
mod split;
pub mod survey;
#[cfg(test)]
mod tests;
pub mod verdict;
pub mod warnings;

pub use edit::{follow, share_location};
pub(crate) use expect::{check_of, expected};
pub use memory::remember;
pub(crate) use memory::sync;
pub use request::{DataError, Request};

use regrow_model::app::RemovedApp;
use regrow_model::data::DataState;
use regrow_model::{CauseId, Entry, InstanceId, Name, Time, View, observed};

/// The removed app of this name, if it has left data.
pub fn removed_app<'a>(view: &'a View, name: &Name) -> Option<&'a RemovedApp> {
    removed_apps(view).find(|app| app.name == *name || app.renamed.as_ref() == Some(name))
}

/// The node with the data of a group's first slot, if the group still has data.
pub fn node_of_group<'a>(view: &'a View, group: &Name) -> Option<&'a Name> {
    view.groups.get(group).filter(|wanted| wanted.spec.has_data())?;
    let data = of(view, &InstanceId { group: group.clone(), slot: 0 }).filter(|data| !data.claimed)?;
    Some(&data.value.node)
}

/// The removed apps that have left data, once for each of their slots.
pub fn removed_apps(view: &View) -> impl Iterator<Item = &RemovedApp> {
    all(view).filter_map(|(_, data)| data.value.removed_app.as_deref())
}

/// The record of a slot that has data.
pub fn of<'a>(view: &'a View, id: &InstanceId) -> Option<&'a Entry<observed::Data>> {
    view.data.get(id).filter(|data| data.state != DataState::Forgotten)
}

/// The records of all slots that have data.
pub fn all(view: &View) -> impl Iterator<Item = (&InstanceId, &Entry<observed::Data>)> {
    view.data.iter().filter(|(_, data)| data.state != DataState::Forgotten)
}

/// The record of a slot that is tied to another node. Its data on the old node stays listed.
pub fn moved(view: &View, before: &observed::Data, node: &Name, cause: &CauseId, now: Time) -> observed::Data {
    // After a restore of the store, its revision can be below a generation.
    let generations = before.datasets.iter().map(|dataset| dataset.marker.generation);
    observed::Data {
        datasets: before.datasets.clone(),
        state: if before.node == *node { before.state } else { DataState::Moved },
        moved_after: generations.chain([view.revision]).max(),
        ..observed::Data::on(node, cause, now)
    }
}
