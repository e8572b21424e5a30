//! A command that runs like an instance of a group without being one: for `regrow shell`, and for a job's `in`.

use crate::lifecycle::target::Target;
use crate::release_files::awaited;
use crate::workload::{Placement, workload};
use crate::{data, image};
use regrow_model::app::LAUNCHER;
use regrow_model::container::Container;
use regrow_model::desired::{self, Goal};
use regrow_model::process::Process;
use regrow_model::spec::{Limits, Provider};
use regrow_model::{Digest, Entry, InstanceId, Kind, Name, Ref, View, Workload};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

/// Runs without a command.
const SHELL: [&str; 3] = ["sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];

/// A request for a one-off command. It has no `Debug`, because its variables can be secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// Program and arguments, as they are. Empty: a shell.
    pub command: Vec<String>,
    /// Run inside the container of this slot; for processes, with its variables on its node.
    pub slot: Option<u32>,
    /// Relative to the group's working directory.
    pub directory: Option<String>,
    /// In addition to the group's variables, or in their place.
    pub environment: BTreeMap<String, String>,
}

/// A command with its place.
#[derive(Clone, Serialize, Deserialize)]
pub struct OneOff {
    /// Where it runs.
    pub node: Name,
    /// The instance whose variables it has.
    pub instance: InstanceId,
    /// It runs inside the container of this incarnation.
    pub inside: Option<u64>,
    /// It has no port and no names in networks, so it gets no requests.
    pub workload: Workload,
}

/// Why a command cannot run. Nothing was started.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum OneOffError {
    #[error(
        "there is no group `{0}` of processes or containers: `regrow group ls` lists the groups; for an instance, use --in"
    )]
    NoGroup(Name),
    #[error("{0} does not run: `regrow status` lists the instances")]
    NotRunning(InstanceId),
    #[error("no node that answers can run group/{0} now: see `regrow explain group/{0}`")]
    NoNode(Name),
}

impl Request {
    /// Prefers the node `own`, and the version that serves.
    pub fn place(&self, view: &View, group: &Name, own: &Name) -> Result<OneOff, OneOffError> {
        let wanted = view.groups.get(group).ok_or_else(|| OneOffError::NoGroup(group.clone()))?;
        let mut one_off = match self.slot {
            Some(slot) => beside(view, InstanceId { group: group.clone(), slot })?,
            None => anywhere(view, group, wanted, own).ok_or_else(|| OneOffError::NoNode(group.clone()))?,
        };
        match &mut one_off.workload {
            Workload::Process(process) => self.of_process(process),
            Workload::Docker(container) => self.of_container(container),
        }
        Ok(one_off)
    }

    fn words(&self) -> Vec<String> {
        if self.command.is_empty() { SHELL.map(str::to_owned).into() } else { self.command.clone() }
    }

    fn of_process(&self, process: &mut Process) {
        let launcher = process.command.first().filter(|first| Path::new(first).ends_with(LAUNCHER));
        let launcher = launcher.map(|launcher| within(Some(&process.directory), launcher));
        process.command = launcher.into_iter().chain(self.words()).collect();
        if let Some(directory) = &self.directory {
            process.directory = within(Some(&process.directory), directory);
        }
        process.secrets.retain(|name, _| !self.environment.contains_key(name));
        process.environment.extend(self.environment.clone());
        // These need a cgroup, which only an instance has.
        process.limits = Limits { memory_mib: None, cpu: None, ..process.limits.clone() };
    }

    fn of_container(&self, container: &mut Container) {
        container.command = self.words();
        if self.command.is_empty() {
            // Docker takes this for no entrypoint.
            container.entrypoint = vec![String::new()];
        }
        if let Some(directory) = &self.directory {
            container.directory = Some(within(container.directory.as_deref(), directory));
        }
        container.secrets.retain(|name, _| !self.environment.contains_key(name));
        container.default_environment.retain(|name, _| !self.environment.contains_key(name));
        container.environment.extend(self.environment.clone());
        (container.publish, container.aliases, container.labels) = Default::default();
        // Without an init process, a program ignores the signals that it does not handle.
        container.init = true;
    }
}

/// The workload that a slot would have on a node, with its own command.
pub fn stand_in(view: &View, instance: &InstanceId, node: &Name) -> Option<OneOff> {
    let target = serving(view, &instance.group, view.groups.get(&instance.group)?);
    let address = crate::network::instance_address(view, node);
    let place = Placement { node: node.clone(), address, port: target.group.spec.node_ports().first };
    let workload = workload(view, &target, instance, &place);
    Some(OneOff { node: node.clone(), instance: instance.clone(), inside: None, workload })
}

fn beside(view: &View, instance: InstanceId) -> Result<OneOff, OneOffError> {
    let assignment = view.assignments.get(&instance).ok_or_else(|| OneOffError::NotRunning(instance.clone()))?;
    let inside = (assignment.workload.provider() == Provider::Docker).then_some(assignment.incarnation);
    Ok(OneOff { node: assignment.node.clone(), instance, inside, workload: assignment.workload.clone() })
}

fn anywhere(view: &View, group: &Name, wanted: &desired::Group, own: &Name) -> Option<OneOff> {
    let target = serving(view, group, wanted);
    let first = InstanceId { group: group.clone(), slot: 0 };
    let can_start = |node: &&Name| {
        wanted.spec.placement.allows(node, view.tags(node).unwrap_or(&BTreeMap::new()))
            && !view.node_goals.contains_key(*node)
            && image::missing(view, node, target.group.image()).is_none()
            && awaited(view, &Ref::new(Kind::Group, group), node).is_none()
    };
    let free: Vec<&Name> = match wanted.spec.has_data() {
        true => Vec::from_iter(
            data::of(view, &first).filter(|_| !super::home::is_doubtful(view, &first)).map(|data| &data.value.node),
        ),
        // A worker has only the groups of its instances.
        false => view.control_nodes().map(|(node, _)| node).filter(can_start).collect(),
    };
    let of_instances = running(view, group, target.version).map(|(id, it)| (id.clone(), &it.value.node, it.port));
    let others = free.into_iter().map(|node| (first.clone(), node, target.group.spec.node_ports().first));
    let answers =
        |node: &Name| node == own || view.nodes.get(node).is_some_and(|it| !it.away) && !view.is_unreachable(node);
    // The slots of a group with data differ, so the choice must not depend on who asks.
    let places = of_instances.chain(others).filter(|(_, node, _)| answers(node));
    let (instance, node, port) = places.min_by_key(|(_, node, _)| !wanted.spec.has_data() && *node != own)?;
    let place = Placement { node: node.clone(), address: crate::network::instance_address(view, node), port };
    Some(OneOff { workload: workload(view, &target, &instance, &place), node: place.node, instance, inside: None })
}

/// The last good version if it runs, or else the wanted one.
fn serving<'a>(view: &'a View, group: &Name, wanted: &'a desired::Group) -> Target<'a> {
    let status = view.group_status.get(group).map(|status| &*status.value);
    let good = status.and_then(|status| status.good.as_ref());
    let good = good.filter(|good| running(view, group, good.version).next().is_some());
    good.map_or_else(|| Target::of(wanted, status), |good| Target::good(wanted, good))
}

fn running<'a>(
    view: &'a View,
    group: &'a Name,
    version: Digest,
) -> impl Iterator<Item = (&'a InstanceId, &'a Entry<desired::Assignment>)> {
    view.assignments_of(group)
        .filter(move |(_, assignment)| assignment.version == version && assignment.goal == Goal::Run)
}

fn within(folder: Option<&str>, path: &str) -> String {
    Path::new(folder.unwrap_or_default()).join(path).display().to_string()
}
