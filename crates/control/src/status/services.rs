//! The services in the status.

use regrow_model::observed::EndpointState;
use regrow_model::registry::{Health, Id};
use regrow_model::{InstanceId, Name, Time, View};
use regrow_scheduler::registry::{self, Endpoint};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceStatus {
    /// Its name.
    pub name: Name,
    /// Endpoints in rotation, registered ones too.
    pub healthy: usize,
    /// The endpoints of its instances.
    pub endpoints: Vec<EndpointStatus>,
    /// Its registered endpoints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub registered: Vec<RegisteredStatus>,
}

/// The endpoint of an instance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct EndpointStatus {
    /// The instance behind it.
    pub instance: InstanceId,
    /// Where it serves, as `address:port`.
    pub address: String,
    /// Whether it may be sent traffic.
    pub state: EndpointState,
    /// Since when.
    pub since: Time,
    /// The output of a failing check.
    pub reason: Option<String>,
    /// It is in rotation, but a check that was added or changed since has no result yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unchecked: bool,
}

/// A registered endpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RegisteredStatus {
    /// The name of its service, as it was registered.
    pub service: Id,
    /// Its node.
    pub node: Id,
    /// Its id there.
    pub id: Id,
    /// Where it serves, as `address:port`.
    pub address: String,
    /// The worst status of its checks.
    pub state: Health,
    /// Which check does not pass, and what it said.
    pub reason: Option<String>,
    /// The service file that defines it.
    pub file: Option<String>,
}

impl ServiceStatus {
    /// The addresses that are in rotation.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let instances = self.endpoints.iter().filter(|it| it.state == EndpointState::Passing).map(|it| &*it.address);
        instances.chain(self.registered.iter().filter(|it| it.state != Health::Critical).map(|it| &*it.address))
    }
}

impl From<Endpoint> for RegisteredStatus {
    fn from(endpoint: Endpoint) -> RegisteredStatus {
        let failing = endpoint.worst_check().filter(|(_, check)| check.status != Health::Passing);
        RegisteredStatus {
            service: endpoint.record.service.clone(),
            node: endpoint.node.name.clone(),
            address: endpoint.authority(),
            state: endpoint.health(),
            reason: failing.map(|(id, check)| check.summary(id)),
            file: endpoint.record.file.clone(),
            id: endpoint.id,
        }
    }
}

/// The services of the spec and the registered ones, by name.
pub(crate) fn services(view: &View, now: Time) -> Vec<ServiceStatus> {
    let mut all = registered(view);
    for name in view.services.keys() {
        all.entry(name.clone()).or_default();
    }
    let status = |(name, registered)| {
        let status = ServiceStatus { endpoints: endpoints(view, &name, now), name, healthy: 0, registered };
        ServiceStatus { healthy: status.addresses().count(), ..status }
    };
    all.into_iter().map(status).collect()
}

/// The registered endpoints, by the name that events give their service.
pub(crate) fn registered(view: &View) -> BTreeMap<Name, Vec<RegisteredStatus>> {
    let mut all: BTreeMap<Name, Vec<RegisteredStatus>> = BTreeMap::new();
    for service in view.registrations.services() {
        let endpoints = registry::registered(view, service).map(RegisteredStatus::from);
        all.entry(Id::derived(service).to_name()).or_default().extend(endpoints);
    }
    all
}

/// When a service with a `primary` check was changed, if that check may still turn out to fail.
fn recent_change_of_roles(view: &View, service: &Name, now: Time) -> Option<Time> {
    let service = view.services.get(service)?;
    let changed_at = service.cause.born();
    (now < changed_at.after(service.spec.primary.as_ref()?.time_to_fail())).then_some(changed_at)
}

fn endpoints(view: &View, service: &Name, now: Time) -> Vec<EndpointStatus> {
    let roles_changed_at = recent_change_of_roles(view, service, now);
    let all = view.endpoints.get(service).into_iter().flatten();
    let checks = view.services.get(service).into_iter().flat_map(|service| &service.spec.checks);
    let labels: Vec<String> = checks.filter(|check| !check.is_process()).map(|check| check.label()).collect();
    all.map(|(id, endpoint)| {
        let failing = endpoint.checks.iter().find(|(_, check)| !check.passing);
        let lacks_result = labels.iter().any(|label| !endpoint.checks.contains_key(label));
        let has_older_role = roles_changed_at.is_some_and(|at| endpoint.since < at);
        EndpointStatus {
            instance: id.clone(),
            address: format!("{}:{}", endpoint.address, endpoint.port),
            state: endpoint.state,
            since: endpoint.since,
            reason: failing.map(|(label, check)| format!("{label}: {}", check.output)),
            unchecked: endpoint.state == EndpointState::Passing && (lacks_result || has_older_role),
        }
    })
    .collect()
}
