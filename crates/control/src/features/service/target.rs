//! Which checks a node must run.

use crate::features::deploy::records::folder_of;
use regrow_model::observed::{Endpoint, EndpointState, Phase};
use regrow_model::plan::CheckTarget;
use regrow_model::spec::Check;
use regrow_model::{InstanceId, Kind, Name, Ref, View, Workload, desired, observed};
use std::collections::BTreeMap;

/// The endpoints that this node must check, in the order of services and ids.
///
/// Only running processes are checked, and only while it matters: not what has left or is leaving. Services whose
/// only check is `process` have none to run: the kernel reports the end of a process by itself.
pub fn targets(view: &View, node: &Name) -> Vec<CheckTarget> {
    let mut here: BTreeMap<&Name, Vec<_>> = BTreeMap::new();
    for id in view.instances.ids_on(node) {
        view.endpoints.of(id).for_each(|(service, endpoint)| here.entry(service).or_default().push((id, endpoint)));
    }
    let mut targets = Vec::new();
    for (service, endpoints) in here {
        let Some(wanted) = view.services.get(service) else { continue };
        let checks: Vec<Check> = wanted.spec.checks.iter().filter(|check| !check.is_process()).cloned().collect();
        if checks.is_empty() {
            continue;
        }
        let directory = folder_of(view, &Ref::new(Kind::Service, service))
            .unwrap_or_else(|| view.cluster.as_ref().map_or_else(|| "/".to_owned(), |cluster| cluster.root.clone()));
        for (id, endpoint) in endpoints {
            let Some((assignment, _)) = checkable(view, node, id, endpoint) else { continue };
            targets.push(CheckTarget {
                service: service.clone(),
                instance: id.clone(),
                incarnation: endpoint.incarnation,
                address: endpoint.address.clone(),
                port: endpoint.port,
                starting: endpoint.state == EndpointState::Starting,
                checks: checks.clone(),
                secrets: assignment.workload.secrets().values().map(|it| it.secret.clone()).collect(),
                paths: match &assignment.workload {
                    Workload::Process(process) => vec![process.directory.clone()],
                    Workload::Docker(container) => container.mounts.iter().map(|it| it.source.clone()).collect(),
                },
                directory: directory.clone(),
                user: match &assignment.workload {
                    Workload::Process(process) => process.user.clone(),
                    // It is a user inside the container.
                    Workload::Docker(_) => None,
                },
            });
        }
    }
    targets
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
