//! The way in which a slot's backup becomes consistent, and the containers that dump and load its databases.

use regrow_model::database::MANAGER_COMMAND;
use regrow_model::sandbox::MANAGER_PROGRAM;
use regrow_model::spec::{Engine, FileCopy, GroupBackup, Registry};
use regrow_model::{InstanceId, Name, View, Workload};
use regrow_scheduler::data_slot as slot;
use regrow_scheduler::data_slot::DataSlot;
use regrow_scheduler::group::one_off::{self, OneOff};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How the data of a slot is backed up. The groups of all slots that use this data have a say.
pub struct BackupMethod {
    /// These slots are to stop for it. Empty: all keep running.
    pub stops: BTreeSet<InstanceId>,
    /// The work on running instances.
    pub preparation: Preparation,
}

/// The work before the files of running instances are copied.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Preparation {
    /// The instances that run. Each database server in the data is dumped inside one of them, which must be a container.
    Dumps(Vec<OneOff>),
    /// The spec's commands run, and nothing is dumped. Empty: no instance with such a command runs.
    Commands(Vec<OneOff>),
    /// The spec allows no dump, so the data must have no database server.
    Files,
    /// The manager of a Valkey writes a consistent copy of its folder. `None`: the slot has no instance that could.
    Snapshot(Option<Box<OneOff>>),
}

/// An image that a node is to have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NeededImage {
    /// Its pinned name.
    pub pinned: String,
    /// Its name in the spec.
    pub name: String,
    /// The login for its registry.
    pub registry: Option<Registry>,
}

impl BackupMethod {
    /// The method for the next backup.
    pub fn of(view: &View, slot: &DataSlot) -> BackupMethod {
        if view.databases.get(&slot.id.group).is_some_and(|database| database.engine == Engine::Valkey) {
            let preparation = Preparation::Snapshot(manager(view, slot, "snapshot").map(Box::new));
            return BackupMethod { stops: BTreeSet::new(), preparation };
        }
        let users = slot.users(view);
        let mut stops = BTreeSet::new();
        let mut commands = Vec::new();
        let mut wants_dumps = true;
        for id in &users {
            match view.groups.get(&id.group).and_then(|group| group.spec.backup.as_ref()) {
                None | Some(GroupBackup::Enabled(_)) => {}
                Some(GroupBackup::Copy(FileCopy::Stop)) => stops = users.iter().cloned().collect(),
                Some(GroupBackup::Copy(FileCopy::Files)) => wants_dumps = false,
                Some(GroupBackup::Command(backup)) => {
                    wants_dumps = false;
                    commands.extend(in_instance(view, id, &slot.node, backup.command.clone()));
                }
            }
        }
        let running = Vec::from_iter(users.iter().filter_map(|id| in_instance(view, id, &slot.node, Vec::new())));
        let preparation = if wants_dumps {
            Preparation::Dumps(running)
        } else if commands.is_empty() && !running.is_empty() {
            Preparation::Files
        } else {
            Preparation::Commands(commands)
        };
        BackupMethod { stops, preparation }
    }
}

/// Whether the slot is a Valkey or the archive of a PostgreSQL, so that a test restore needs its [`opener`].
pub fn is_managed(view: &View, slot: &DataSlot) -> bool {
    view.groups.get(&slot.id.group).is_some_and(|group| group.spec.is_managed())
}

/// The command that starts a database on a restored copy of such a slot's folder. The node adds that folder as an argument.
pub fn opener(view: &View, slot: &DataSlot) -> Option<OneOff> {
    manager(view, slot, "open")
}

fn manager(view: &View, slot: &DataSlot, verb: &str) -> Option<OneOff> {
    let command = [MANAGER_PROGRAM, MANAGER_COMMAND, verb].map(str::to_owned);
    beside(view, &slot.id, &slot.node, command.into())
}

/// The containers that these slots would have on a node. A dump is loaded by the one that mounts its folder.
pub fn containers<'a>(view: &View, slots: impl IntoIterator<Item = &'a InstanceId>, node: &Name) -> Vec<OneOff> {
    let serves = |id: &&InstanceId| view.groups.get(&id.group).is_some_and(|group| !group.spec.once);
    let stand_ins = slots.into_iter().filter(serves).filter_map(|id| one_off::stand_in(view, id, node));
    stand_ins.filter(is_container).collect()
}

/// The images of some containers.
pub fn images(view: &View, containers: &[OneOff]) -> Vec<NeededImage> {
    let image = |one_off: &OneOff| {
        let Workload::Docker(container) = &one_off.workload else { return None };
        let group = view.groups.get(&one_off.instance.group)?;
        let registry = group.registry().or_else(|| view.cluster.as_ref()?.registry_for(&container.image_name));
        Some(NeededImage { pinned: container.image.clone(), name: container.image_name.clone(), registry })
    };
    containers.iter().filter_map(image).collect()
}

/// `None`: the slot does not run, so its files do not change.
fn in_instance(view: &View, id: &InstanceId, node: &Name, command: Vec<String>) -> Option<OneOff> {
    if slot::is_running(view, id) { beside(view, id, node, command) } else { None }
}

fn beside(view: &View, id: &InstanceId, node: &Name, command: Vec<String>) -> Option<OneOff> {
    let request = one_off::Request { command, slot: Some(id.slot), ..one_off::Request::default() };
    request.place(view, &id.group, node).ok().filter(|placed| placed.node == *node)
}

fn is_container(one_off: &OneOff) -> bool {
    matches!(one_off.workload, Workload::Docker(_))
}
