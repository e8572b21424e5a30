//! The repository that a slot's next backup goes to, and the workers that may use a repository.

use super::slot::{DataSlot, responds};
use crate::features::{condition, data};
use regrow_model::backup::{BackupCatalog, BackupPlace, Repository, RepositoryAddress};
use regrow_model::spec::Backups;
use regrow_model::{Digest, InstanceId, Name, View};

/// The slot's last repository at the best place, or a new one there.
pub(super) fn next(view: &View, slot: &DataSlot, settings: &Backups) -> RepositoryAddress {
    let place = match &settings.to {
        // A worker gets no credentials for the target, because they could delete all backups.
        Some(target) if !view.is_worker(&slot.node) => BackupPlace::Offsite(target.clone()),
        Some(_) | None => BackupPlace::Node(best_node(view, slot)),
    };
    next_at(place, slot.catalog(view), &slot.id.to_string(), slot.app.as_ref())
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
    has_data || parts.any(|part| part.node == *worker && part.repository.name == repository)
}

/// Another control node than that of the data, if there is one. It stays the same, because a new one needs a full backup.
fn best_node(view: &View, slot: &DataSlot) -> Name {
    let backups = slot.backups(view);
    let last_used = |node: &Name| {
        backups.iter().rposition(|(repository, _)| repository.address.place == BackupPlace::Node(node.clone()))
    };
    let reachable = view.control_nodes().filter(|(node, record)| record.http.is_some() && responds(view, node));
    let best = reachable.map(|(node, _)| node).max_by_key(|node| {
        let is_other = **node != slot.node;
        let is_fit = !view.node_goals.contains_key(*node) && !condition::has_full_disk(view, node);
        (is_other, is_fit, last_used(node), Digest::of_json(&(node, &slot.id)))
    });
    best.unwrap_or(&slot.node).clone()
}

fn number(repository: &Repository) -> u32 {
    let suffix = repository.address.name.split_once('.').map(|(_, suffix)| suffix);
    suffix.and_then(|suffix| suffix.parse().ok()).unwrap_or(1)
}
