//! The description of a cluster in its backups.

use regrow_model::backup::BackupPlace;
use regrow_model::spec::{Provider, TextOrSecret};
use regrow_model::{InstanceId, Name, Standing, Time, View};
use regrow_scheduler::data_slot::{BackupChoice, DataSlot, candidates, is_gone, newest_usable};
use regrow_scheduler::{data_slot as slot, network};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const ENDPOINT: &str = "AWS_ENDPOINT_URL";
pub(super) const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";

/// The nodes, the data and the target of a cluster. `cluster restore` makes its plan from this, before it restores the store.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterSummary {
    /// The name in its spec.
    pub name: Option<Name>,
    /// Its `backups.to`.
    pub target: String,
    /// `AWS_ENDPOINT_URL` in its `backups.environment`.
    pub endpoint: Option<TextOrSecret>,
    /// `AWS_ACCESS_KEY_ID` there.
    pub access_key_id: Option<TextOrSecret>,
    /// Its nodes, also the failed ones.
    pub nodes: BTreeMap<Name, OldNode>,
    /// The domains of its certificates.
    pub domains: BTreeSet<String>,
    /// Its slots with data.
    pub data: BTreeMap<InstanceId, OldData>,
    /// The UDP port of its private network, if that was on.
    pub private_port: Option<u16>,
}

/// The data of a slot in a lost cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OldData {
    /// The node that had it.
    pub node: Name,
    /// The backup that a restore takes. `None`: it has none at the target.
    pub backup: Option<OldBackup>,
}

/// A backup of data at the target.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OldBackup {
    /// The name of its repository.
    pub repository: String,
    /// restic's id.
    pub id: String,
    /// When it began.
    pub at: Time,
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
    /// The newest backup of some of that data has the dump of a database.
    pub has_dumps: bool,
    /// It had Docker, and the cluster has containers.
    pub needs_docker: bool,
    /// Its tags, for placement.
    pub tags: BTreeMap<String, String>,
}

impl ClusterSummary {
    /// The summary for a backup that is made now.
    pub fn of(view: &View) -> ClusterSummary {
        let settings = slot::settings(view);
        let target = settings.to.unwrap_or_default();
        let slots = slot::all(view);
        let members = view.members.iter().filter(|(_, member)| member.agent && member.standing != Standing::Left);
        let names = view.nodes.keys().chain(members.map(|(name, _)| name)).chain(slots.iter().map(|slot| &slot.node));
        let has_containers = view.groups.values().any(|group| group.spec.provider == Provider::Docker);
        let has_dumps = |slot: &DataSlot| newest_usable(view, slot).is_some_and(|(_, backup)| backup.has_dumps());
        let node = |name: &Name| OldNode {
            http: view.nodes.get(name).and_then(|node| node.http.clone()),
            is_worker: view.is_worker(name),
            has_data: slots.iter().any(|slot| slot.node == *name),
            has_dumps: slots.iter().any(|slot| slot.node == *name && has_dumps(slot)),
            needs_docker: has_containers && has_docker(view, name),
            tags: view.tags(name).cloned().unwrap_or_default(),
        };
        let place = BackupPlace::Offsite(target.clone());
        let old_data = |slot: &DataSlot| {
            let at_target = candidates(view, slot).into_iter().filter(|(found, _)| found.address.place == place);
            let backup = BackupChoice::Newest.among(at_target).map(|(repository, backup)| OldBackup {
                repository: repository.address.name.clone(),
                id: backup.id.clone(),
                at: backup.at,
            });
            (slot.id.clone(), OldData { node: slot.node.clone(), backup })
        };
        ClusterSummary {
            name: view.cluster.as_ref().map(|cluster| cluster.name.clone()),
            endpoint: settings.environment.get(ENDPOINT).cloned(),
            access_key_id: settings.environment.get(ACCESS_KEY_ID).cloned(),
            nodes: names.map(|name| (name.clone(), node(name))).collect(),
            domains: view.certificates.keys().map(ToString::to_string).collect(),
            data: slots.iter().map(old_data).collect(),
            private_port: network::settings(view).map(|network| network.port),
            target,
        }
    }
}

fn has_docker(view: &View, node: &Name) -> bool {
    view.images.get(node).map_or(is_gone(view, node), |images| images.no_docker.is_none())
}
