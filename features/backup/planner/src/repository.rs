//! The repository that a slot's next backup goes to, and how workers reach repositories.

use regrow_model::backup::{BackupCatalog, BackupPlace, Repository, RepositoryAddress, RestorePart};
use regrow_model::spec::Backups;
use regrow_model::{Digest, InstanceId, Name, View};
use regrow_scheduler::data_slot::{DataSlot, responds};
use regrow_scheduler::{condition, data, data_slot as slot};

/// A repository in the cluster that stands between a worker and an off-site repository.
///
/// A worker gets no credentials for the target, because they could delete all backups. So it uses the relay, and the control node
/// that has the relay copies snapshots to the target and back. The snapshots in the relay are no backups.
#[derive(Clone, Debug, PartialEq)]
pub struct Relay {
    /// The slot that it serves.
    pub instance: InstanceId,
    /// That slot's app.
    pub app: Option<Name>,
    /// The control node that has it.
    pub node: Name,
    /// Its address, on that node.
    pub repository: RepositoryAddress,
    /// Its newest snapshot, which is kept so that the worker sends only changes. `None`: the relay may have to be created.
    pub parent: Option<String>,
}

impl Relay {
    /// The relay through which a node reaches a repository, for this slot. `None`: it needs none.
    pub(super) fn between(view: &View, slot: &DataSlot, node: &Name, address: &RepositoryAddress) -> Option<Relay> {
        if !view.is_worker(node) || !matches!(address.place, BackupPlace::Offsite(_)) {
            return None;
        }
        let node = best_node(view, slot);
        let repository = next_for(view, slot, BackupPlace::Node(node.clone()));
        let mut listed = slot.catalog(view).into_iter().flat_map(|catalog| &catalog.repositories);
        let parent = listed.find(|listed| listed.address == repository).and_then(|listed| {
            let newest_backup = listed.backups.last().map(|backup| &backup.id);
            listed.expired.last().or(newest_backup).cloned()
        });
        Some(Relay { instance: slot.id.clone(), app: slot.app.clone(), node, repository, parent })
    }

    /// The relay through which a part of a restore gets its backup. `None`: it needs none.
    pub fn for_restore(view: &View, part: &RestorePart) -> Option<Relay> {
        let slot = slot::all(view).into_iter().find(|slot| slot.id == part.instance)?;
        Relay::between(view, &slot, &part.node, &part.repository)
    }
}

/// The slot's last repository at the best place, or a new one there.
pub(super) fn next(view: &View, slot: &DataSlot, settings: &Backups) -> RepositoryAddress {
    let place = match &settings.to {
        Some(target) => BackupPlace::Offsite(target.clone()),
        None => BackupPlace::Node(best_node(view, slot)),
    };
    next_for(view, slot, place)
}

/// The catalog's last repository at a place, or a new one there. `first_name`: the name of the first one.
pub(super) fn next_at(
    place: BackupPlace,
    catalog: Option<&BackupCatalog>,
    first_name: &str,
    app: Option<&Name>,
) -> RepositoryAddress {
    let mut repositories = catalog.into_iter().flat_map(|catalog| &catalog.repositories);
    let last = repositories.rfind(|repository| repository.address.place == place);
    let name = match last {
        None => first_name.to_owned(),
        Some(last) if !last.is_damaged && last.app.as_ref() == app => last.address.name.clone(),
        Some(last) => format!("{first_name}.{}", number(last).saturating_add(1)),
    };
    RepositoryAddress { place, name }
}

/// Whether a worker may read a repository on a control node, and add backups to it: it has that slot's data, or gets it.
pub fn may_use_repository(view: &View, worker: &Name, repository: &str) -> bool {
    let slot = repository.split('.').next().and_then(|slot| slot.parse::<InstanceId>().ok());
    let has_data =
        slot.and_then(|slot| data::of(view, &slot)).is_some_and(|data| data.node == *worker && !data.claimed);
    let mut parts = view.restores.values().filter(|restore| restore.is_active()).flat_map(|restore| &restore.parts);
    let is_needed = |part: &RestorePart| match Relay::for_restore(view, part) {
        Some(relay) => relay.repository.name == repository,
        None => part.repository.name == repository,
    };
    has_data || parts.any(|part| part.node == *worker && is_needed(part))
}

fn next_for(view: &View, slot: &DataSlot, place: BackupPlace) -> RepositoryAddress {
    next_at(place, slot.catalog(view), &slot.id.to_string(), slot.app.as_ref())
}

/// Another control node than that of the data, if there is one. It stays the same, because a new one needs a full backup.
fn best_node(view: &View, slot: &DataSlot) -> Name {
    let backups = slot.backups(view);
    let last_used = |node: &Name| {
        backups.iter().rposition(|(repository, _)| repository.address.place == BackupPlace::Node(node.clone()))
    };
    let has_repository = |node: &Name| {
        let mut listed = slot.catalog(view).into_iter().flat_map(|catalog| &catalog.repositories);
        listed.any(|repository| repository.address.place == BackupPlace::Node(node.clone()))
    };
    let reachable = view.control_nodes().filter(|(node, record)| record.http.is_some() && responds(view, node));
    let best = reachable.map(|(node, _)| node).max_by_key(|node| {
        let is_other = **node != slot.node;
        let is_fit = !view.node_goals.contains_key(*node) && !condition::has_full_disk(view, node);
        (is_other, is_fit, last_used(node), has_repository(node), Digest::of_json(&(node, &slot.id)))
    });
    best.unwrap_or(&slot.node).clone()
}

fn number(repository: &Repository) -> u32 {
    let suffix = repository.address.name.split_once('.').map(|(_, suffix)| suffix);
    suffix.and_then(|suffix| suffix.parse().ok()).unwrap_or(1)
}
