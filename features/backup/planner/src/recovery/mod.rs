//! The store of a lost cluster, as `regrow cluster restore` gives it to new machines.
//!
//! The new machines take the names of the old nodes, so placements and the records of data stay true. All that was recorded
//! about the old machines is removed, and each slot with an off-site backup waits for its restore.

mod location;
mod summary;

pub use location::BackupLocation;
pub use summary::{ClusterSummary, OldBackup, OldData, OldNode};

use regrow_model::backup::{BackupCatalog, BackupPlace, ClusterBackups};
use regrow_model::database::DatabaseRecord;
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::spec::Engine;
use regrow_model::{Key, View};
use regrow_scheduler::data_slot::newest_usable;
use regrow_scheduler::{data, data_slot as slot};
use std::collections::BTreeSet;

/// The changes to the restored store. `keys`: all records in it. `cluster`: the summary in the same backup.
/// `generation`: see [`ClusterBackups::generation`].
pub fn changes(
    mut view: View,
    keys: Vec<Key>,
    cluster: &ClusterSummary,
    location: &BackupLocation,
    generation: u32,
) -> Vec<Change> {
    let listings = view.members.values().filter_map(|member| member.listing.clone()).map(Key::Listing);
    let mut changes = Vec::from_iter(keys.into_iter().filter(is_of_old_machines).chain(listings).map(Change::Delete));
    for record in at_location(&view, cluster, location, generation) {
        view.put(record.clone(), view.revision);
        changes.push(Change::Put(record));
    }
    let restorable = slot::all(&view).into_iter().filter(|slot| newest_usable(&view, slot).is_some());
    let waiting = BTreeSet::from_iter(restorable.flat_map(|slot| slot.users(&view)));
    for (id, data) in data::all(&view).filter(|(id, _)| waiting.contains(id)) {
        changes.push(Change::Put(Record::Data(id.clone(), Data { awaits_restore: true, ..Data::clone(data) })));
    }
    changes.extend(lost_databases(&view));
    changes
}

/// The instances of a PostgreSQL start empty, and then get their data from its archive.
fn lost_databases(view: &View) -> Vec<Change> {
    let mut changes = Vec::new();
    for (name, record) in view.databases.iter().filter(|(_, record)| record.engine == Engine::Postgres) {
        let lost = DatabaseRecord { is_lost: true, ..DatabaseRecord::clone(record) };
        changes.push(Change::Put(Record::Database(name.clone(), Box::new(lost))));
        let slots = view.data.keys().filter(|id| id.group == *name);
        changes.extend(slots.cloned().map(Key::Data).map(Change::Delete));
    }
    changes
}

/// The settings and the catalogs, with only the repositories of the target. The target may have been copied to a new place.
fn at_location(view: &View, summary: &ClusterSummary, location: &BackupLocation, generation: u32) -> Vec<Record> {
    let old_place = slot::settings(view).to.map(BackupPlace::Offsite);
    let moved = |catalog: &BackupCatalog| {
        let mut repositories = catalog.repositories.clone();
        repositories.retain(|repository| Some(&repository.address.place) == old_place.as_ref());
        for repository in &mut repositories {
            repository.address.place = BackupPlace::Offsite(location.target.clone());
        }
        BackupCatalog { repositories, pruned_at: catalog.pruned_at, ..BackupCatalog::default() }
    };
    let of_slots = view.data_backups.iter().map(|(id, catalog)| Record::DataBackup(id.clone(), moved(catalog)));
    let mut records = Vec::from_iter(of_slots);
    let catalog = view.cluster_backups.as_ref().map(|known| moved(&known.catalog)).unwrap_or_default();
    records.push(Record::ClusterBackups(ClusterBackups { catalog, generation, ..Default::default() }));
    if let Some(mut cluster) = view.cluster.as_deref().cloned() {
        let settings = cluster.backups.get_or_insert_default();
        settings.to = Some(location.target.clone());
        if location.has_other_credentials(summary) {
            settings.environment = location.as_settings();
        }
        records.push(Record::Cluster(Box::new(cluster)));
    }
    records
}

/// Whether a record is about a machine of the lost cluster, or about work in progress there.
fn is_of_old_machines(key: &Key) -> bool {
    matches!(
        key,
        Key::Assignment(_)
            | Key::Backup(_)
            | Key::BackupStop(_)
            | Key::Checkout(..)
            | Key::Condition(_)
            | Key::DesiredNode(_)
            | Key::DesiredTunnel(_)
            | Key::DesiredWorker(_)
            | Key::Endpoint(..)
            | Key::Governor(_)
            | Key::Halt
            | Key::Images(_)
            | Key::Instance(_)
            | Key::Listing(_)
            | Key::Member(_)
            | Key::Node(_)
            | Key::NodeKeys(_)
            | Key::Notice(_)
            | Key::Proxy(_)
            | Key::Restore(_)
            | Key::Session(_)
            | Key::StoreMember(_)
            | Key::StoreMembers
            | Key::Template(..)
            | Key::Tunnel(_)
    )
}
