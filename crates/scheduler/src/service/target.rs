//! Which checks a node must run.

use crate::release_files::folder_of;
use regrow_model::app::{self, App, StartChecks};
use regrow_model::observed::{Endpoint, EndpointState, Phase};
use regrow_model::plan::CheckTarget;
use regrow_model::spec::CheckKind;
use regrow_model::{Handle, InstanceId, Key, Kind, Name, Ref, View, Workload, desired, format, observed};
use std::collections::{BTreeMap, BTreeSet};

/// The [`targets`] of one node. A change costs only the instances that it concerns.
#[derive(Debug, Default)]
pub struct TargetCache {
    known: BTreeMap<InstanceId, Vec<CheckTarget>>,
    /// `None`: all.
    stale: Option<BTreeSet<InstanceId>>,
}

/// The endpoints that this node must check, in the order of services and ids.
///
/// Only running processes are checked, and only while it matters: not what has left or is leaving. Services whose
/// only check is `process` have none to run: the kernel reports the end of a process by itself.
pub fn targets(view: &View, node: &Name) -> Vec<CheckTarget> {
    in_order(view.instances.ids_on(node).flat_map(|id| of_instance(view, node, id)))
}

impl TargetCache {
    /// Notes a record that has changed.
    pub fn changed(&mut self, view: &View, key: &Key) {
        let Some(stale) = &mut self.stale else { return };
        match key {
            Key::Event(_) | Key::Service(_) | Key::DesiredGroup(_) | Key::Group(_) => {}
            Key::Assignment(id) | Key::Instance(id) | Key::Endpoint(_, id) => _ = stale.insert(id.clone()),
            Key::DesiredService(name) => {
                stale.extend(view.endpoints.get(name).into_iter().flat_map(BTreeMap::keys).cloned())
            }
            _ => self.stale = None,
        }
    }

    /// All targets, if they differ from those of the last call.
    pub fn update(&mut self, view: &View, node: &Name) -> Option<Vec<CheckTarget>> {
        let all = || self.known.keys().chain(view.instances.ids_on(node)).cloned().collect();
        let mut has_changed = false;
        for id in self.stale.replace(BTreeSet::new()).unwrap_or_else(all) {
            let found = of_instance(view, node, &id);
            has_changed |= self.known.remove(&id).unwrap_or_default() != found;
            if !found.is_empty() {
                self.known.insert(id, found);
            }
        }
        let list = || in_order(self.known.values().flatten().cloned());
        #[cfg(any(test, feature = "suite"))]
        assert_eq!(list(), targets(view, node));
        has_changed.then(list)
    }
}

/// `targets` are in the order of ids.
fn in_order(targets: impl Iterator<Item = CheckTarget>) -> Vec<CheckTarget> {
    let mut targets = Vec::from_iter(targets);
    targets.sort_by(|left, right| left.service.cmp(&right.service));
    targets
}

fn of_instance(view: &View, node: &Name, id: &InstanceId) -> Vec<CheckTarget> {
    if !view.instances.is_on(node, id) {
        return Vec::new();
    }
    view.endpoints.of(id).filter_map(|(service, endpoint)| of_endpoint(view, node, service, id, endpoint)).collect()
}

fn of_endpoint(view: &View, node: &Name, service: &Name, id: &InstanceId, endpoint: &Endpoint) -> Option<CheckTarget> {
    let (assignment, instance) = checkable(view, node, id, endpoint)?;
    let mut checks = Vec::from_iter(view.services.get(service)?.spec.all_checks().cloned());
    checks.retain(|check| !check.is_process());
    if checks.is_empty() {
        return None;
    }
    let directory = folder_of(view, &Ref::new(Kind::Service, service))
        .unwrap_or_else(|| view.cluster.as_ref().map_or_else(|| "/".to_owned(), |cluster| cluster.root.clone()));
    let starting = endpoint.state == EndpointState::Starting;
    Some(CheckTarget {
        service: service.clone(),
        instance: id.clone(),
        incarnation: endpoint.incarnation,
        address: endpoint.address.clone(),
        port: endpoint.port,
        starting,
        start_checks: if starting { start_checks(view, service) } else { None },
        starting_pid: match instance.handle {
            Some(Handle::Process(process)) if starting => Some(process.pid),
            _ => None,
        },
        checks,
        secrets: assignment.workload.secrets().values().map(|it| it.secret.clone()).collect(),
        paths: match &assignment.workload {
            Workload::Process(process) => vec![process.directory.clone()],
            Workload::Docker(container) => container.mounts.iter().map(|it| it.source.clone()).collect(),
        },
        sandbox: assignment.workload.sandbox().map(|sandbox| sandbox.clone().with_release(&directory)),
        directory,
        user: match &assignment.workload {
            Workload::Process(process) => process.user.clone(),
            // It is a user inside the container.
            Workload::Docker(_) => None,
        },
    })
}

fn start_checks(view: &View, service: &Name) -> Option<StartChecks> {
    let app = App::owning(view, &Ref::new(Kind::Service, service))?;
    let rollout = app.state.rollout.as_ref().filter(|rollout| rollout.phase != app::Phase::RollingBack);
    let release = rollout.and_then(|rollout| app.release(rollout.release)).unwrap_or(app.current());
    // A service from before these checks may never have passed them, and must come back after a crash all the same.
    let may_be_older = release.settings.kept_names.objects.contains(service.as_str()) || !format::is_current(view);
    if rollout.is_none() && may_be_older {
        return None;
    }
    let mut checks = view.services.get(service)?.spec.all_checks();
    let checks_only_port = checks.all(|check| matches!(check.kind(), CheckKind::Tcp));
    let request = rollout.and_then(|rollout| rollout.requests.get(service)).cloned();
    checks_only_port.then_some(StartChecks { request })
}

/// The records behind an endpoint, when its checks count.
pub(super) fn checkable<'a>(
    view: &'a View,
    node: &Name,
    id: &InstanceId,
    endpoint: &Endpoint,
) -> Option<(&'a desired::Assignment, &'a observed::Instance)> {
    let counts = matches!(endpoint.state, EndpointState::Starting | EndpointState::Passing | EndpointState::Failing);
    if !counts || endpoint.node != *node {
        return None;
    }
    let assignment = view.assignments.get(id).filter(|wanted| wanted.incarnation == endpoint.incarnation)?;
    let instance = view.instances.get(id).filter(|seen| seen.incarnation == endpoint.incarnation)?;
    (instance.phase == Phase::Running).then_some((&*assignment.value, &*instance.value))
}
