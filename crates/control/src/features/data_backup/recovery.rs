//! The store of a lost cluster, as `regrow cluster restore` gives it to new machines.
//!
//! The new machines take the names of the old nodes, so placements and the records of data stay true. All that was recorded
//! about the old machines is removed, and each slot with an off-site backup waits for its restore.

use super::restore::newest_usable;
use super::slot::{self, is_gone};
use crate::features::data;
use regrow_model::backup::{BackupCatalog, BackupPlace, ClusterBackups};
use regrow_model::key::{Change, Record};
use regrow_model::observed::Data;
use regrow_model::spec::Provider;
use regrow_model::{InstanceId, Key, Name, Standing, View, desired};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What the command has to know of a cluster before it has its store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterSummary {
    /// Its `backups.to`.
    pub target: String,
    /// Its nodes, also the failed ones.
    pub nodes: BTreeMap<Name, OldNode>,
    /// The domains of its certificates.
    pub domains: BTreeSet<String>,
    /// The slots whose data has no backup at the target.
    pub without_backup: BTreeSet<InstanceId>,
}

/// A node of a lost cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct OldNode {
    /// The URL of its HTTP API.
    pub http: Option<String>,
    /// It was a worker.
    pub is_worker: bool,
    /// It had the data of an instance.
    pub has_data: bool,
    /// It had Docker, and the cluster has containers.
    pub needs_docker: bool,
    /// Its tags, for placement.
    pub tags: BTreeMap<String, String>,
}

impl ClusterSummary {
    /// The summary for a backup that is made now.
    pub fn of(view: &View) -> ClusterSummary {
        let target = slot::settings(view).to.unwrap_or_default();
        let slots = slot::all(view);
        let members = view.members.iter().filter(|(_, member)| member.agent && member.standing != Standing::Left);
        let names = view.nodes.keys().chain(members.map(|(name, _)| name)).chain(slots.iter().map(|slot| &slot.node));
        let has_containers = view.groups.values().any(|group| group.spec.provider == Provider::Docker);
        let node = |name: &Name| OldNode {
            http: view.nodes.get(name).and_then(|node| node.http.clone()),
            is_worker: view.is_worker(name),
            has_data: slots.iter().any(|slot| slot.node == *name),
            needs_docker: has_containers && has_docker(view, name),
            tags: view.tags(name).cloned().unwrap_or_default(),
        };
        let place = BackupPlace::Offsite(target.clone());
        let lacks_backup =
            |slot: &&slot::DataSlot| slot.backups(view).iter().all(|(repository, _)| repository.address.place != place);
        ClusterSummary {
            nodes: names.map(|name| (name.clone(), node(name))).collect(),
            domains: view.certificates.keys().map(ToString::to_string).collect(),
            without_backup: slots.iter().filter(lacks_backup).map(|slot| slot.id.clone()).collect(),
            target,
        }
    }
}

/// The changes to the restored store. `keys`: all records in it. `target`: the place of the backups now.
pub fn changes(mut view: View, keys: Vec<Key>, target: &str) -> Vec<Change> {
    let listings = view.members.values().filter_map(|member| member.listing.clone()).map(Key::Listing);
    let mut changes = Vec::from_iter(keys.into_iter().filter(is_of_old_machines).chain(listings).map(Change::Delete));
    for record in at_target(&view, target) {
        view.put(record.clone(), view.revision);
        changes.push(Change::Put(record));
    }
    let restorable = slot::all(&view).into_iter().filter(|slot| newest_usable(&view, slot).is_some());
    let waiting = BTreeSet::from_iter(restorable.flat_map(|slot| slot.users(&view)));
    for (id, data) in data::all(&view).filter(|(id, _)| waiting.contains(id)) {
        changes.push(Change::Put(Record::Data(id.clone(), Data { awaits_restore: true, ..Data::clone(data) })));
    }
    changes
}

fn has_docker(view: &View, node: &Name) -> bool {
    view.images.get(node).map_or(is_gone(view, node), |images| images.no_docker.is_none())
}

/// The settings and the catalogs, with only the repositories of the target. The target may have been copied to a new place.
fn at_target(view: &View, target: &str) -> Vec<Record> {
    let old_place = slot::settings(view).to.map(BackupPlace::Offsite);
    let moved = |catalog: &BackupCatalog| {
        let mut repositories = catalog.repositories.clone();
        repositories.retain(|repository| Some(&repository.address.place) == old_place.as_ref());
        for repository in &mut repositories {
            repository.address.place = BackupPlace::Offsite(target.to_owned());
        }
        BackupCatalog { repositories, pruned_at: catalog.pruned_at, ..BackupCatalog::default() }
    };
    let of_slots = view.data_backups.iter().map(|(id, catalog)| Record::DataBackup(id.clone(), moved(catalog)));
    let mut records = Vec::from_iter(of_slots);
    if let Some(known) = &view.cluster_backups {
        records.push(Record::ClusterBackups(ClusterBackups { catalog: moved(&known.catalog), ..Default::default() }));
    }
    if let Some(mut cluster) = view.cluster.as_deref().map(desired::Cluster::clone) {
        cluster.backups.get_or_insert_default().to = Some(target.to_owned());
        records.push(Record::Cluster(Box::new(cluster)));
    }
    records
}

/// Whether a record is about a machine of the lost cluster, or about work in progress there.
fn is_of_old_machines(key: &Key) -> bool {
    match key {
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
        | Key::Tunnel(_) => true,
        Key::Certificate(_)
        | Key::Cluster
        | Key::ClusterBackups
        | Key::Commit(..)
        | Key::Data(_)
        | Key::DataBackup(_)
        | Key::DefaultNetwork
        | Key::Deploy(_)
        | Key::DesiredDeploy(_)
        | Key::DesiredGroup(_)
        | Key::DesiredJob(_)
        | Key::DesiredMachines(_)
        | Key::DesiredRoute(_)
        | Key::DesiredSchedule(_)
        | Key::DesiredService(_)
        | Key::DesiredTemplate(_)
        | Key::Edition
        | Key::Event(_)
        | Key::Group(_)
        | Key::Keyring
        | Key::Machines(_)
        | Key::Pause
        | Key::Pool(_)
        | Key::ProxyKeys
        | Key::Query(_)
        | Key::RecoveryKey
        | Key::RegisteredNode(_)
        | Key::Registration(..)
        | Key::Release(..)
        | Key::Secret(_)
        | Key::Service(_) => false,
    }
}
