//! The endpoints of the catalog.

use super::{AGENT_CHECK, EndpointRecord, Node};
use regrow_model::observed::{self, EndpointState, Role};
use regrow_model::registry::{Check, Checks, Health, Id};
use regrow_model::spec::Share;
use regrow_model::{Digest, Entry, Name, View};
use std::borrow::Cow;
use std::sync::Arc;

/// The ids of the checks that stand for maintenance. Consul's clients know them by these names.
pub(super) const NODE_MAINTENANCE: &str = "_node_maintenance";
pub(super) const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

/// An endpoint with its node.
#[derive(Clone, Debug, PartialEq)]
pub struct Endpoint {
    /// Its node.
    pub node: Arc<Node>,
    /// Its id there.
    pub id: Id,
    /// Its address, labels and checks.
    pub record: EndpointRecord,
    /// Why it is in the catalog.
    pub origin: Origin,
    /// If it is a canary: the most of the requests that it should get, and its version.
    pub canary: Option<(Share, Digest)>,
}

/// Why an endpoint is in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It is an instance of a group.
    Group,
    /// It was registered.
    Registered,
    /// It is an agent; see [`super::SERVERS`].
    Server,
}

impl Endpoint {
    /// The endpoint of an instance. `known`: the service's endpoints in the last catalog.
    pub(super) fn of_instance(
        view: &View,
        service: &Name,
        endpoint: &Entry<observed::Endpoint>,
        role: Option<Role>,
        node: Arc<Node>,
        known: &[Endpoint],
    ) -> Endpoint {
        let id = Id::derived(&endpoint.instance);
        let mut tags = Cow::from(view.services.get(service).map_or(&[][..], |service| &service.spec.tags));
        if let Some(role) = role {
            tags.to_mut().push(role.as_str().to_owned());
        }
        let canary =
            view.assignments.get(&endpoint.instance).map_or(endpoint.canary, |it| Some((it.canary?, it.version)));
        let known = known.binary_search_by_key(&(&node.name, &id), |it| (&it.node.name, &it.id)).map(|at| &known[at]);
        let record = EndpointRecord::of_instance(service, &tags, endpoint, known.ok().map(|it| &it.record));
        Endpoint { node, id, record, origin: Origin::Group, canary }
    }

    /// Where it serves: an IP address or a host name.
    pub fn address(&self) -> &str {
        self.record.address.as_deref().unwrap_or(&self.node.host.address)
    }

    /// Its address and port, with brackets for IPv6.
    pub fn authority(&self) -> String {
        let (address, port) = (self.address(), self.record.port);
        if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") }
    }

    /// The checks of its node that count for it. Only the planners take an instance out of rotation, so that DNS and
    /// templates agree and `min_healthy` holds.
    pub fn node_checks(&self) -> impl Iterator<Item = (&Id, &Check)> {
        unboxed(&self.node.checks).filter(|(_, check)| self.origin != Origin::Group || check.status == Health::Passing)
    }

    /// The check with the worst status; of equal ones, that of the node.
    pub fn worst_check(&self) -> Option<(&Id, &Check)> {
        unboxed(&self.record.checks).chain(self.node_checks()).max_by_key(|(_, check)| check.status)
    }

    /// The worst status of its checks and those of its node.
    pub fn health(&self) -> Health {
        self.worst_check().map_or(Health::Passing, |(_, check)| check.status)
    }

    /// Whether it may be sent traffic.
    pub fn is_in_rotation(&self) -> bool {
        self.health() != Health::Critical
    }

    /// Whether it is out of rotation for a failed check or a failed node. A drain, maintenance and an exit do not count.
    pub fn has_failed(&self) -> bool {
        let is_maintenance = |id: &Id| id.as_str() == NODE_MAINTENANCE || id.as_str().starts_with(SERVICE_MAINTENANCE);
        match self.record.instance_state() {
            Some(EndpointState::Failing) => true,
            Some(EndpointState::Down) => {
                self.node.checks.get(AGENT_CHECK).is_none_or(|check| check.status == Health::Critical)
            }
            Some(EndpointState::Starting | EndpointState::Passing | EndpointState::Draining) => false,
            None => {
                let mut checks = unboxed(&self.record.checks).chain(self.node_checks());
                checks.any(|(id, check)| check.status == Health::Critical && !is_maintenance(id))
            }
        }
    }

    /// Whether it has a tag, in any case.
    pub fn has_tag(&self, tag: &str) -> bool {
        self.record.tags.iter().any(|own| own.eq_ignore_ascii_case(tag))
    }

    /// A name for configuration files that no other endpoint has: `NODE.ID`, of `a-z 0-9 - _ .`.
    pub fn unique_name(&self) -> String {
        let (node, id) = (self.node.name.to_name(), self.id.to_name());
        match node.as_str() == self.node.name.as_str() && id.as_str() == self.id.as_str() {
            true => format!("{node}.{id}"),
            false => format!("{node}.{id}.{}", Digest::of_json(&(&self.node.name, &self.id)).short()),
        }
    }
}

/// The registered endpoints of a service, also those on nodes that have left. `service`: in lower case.
pub fn registered<'a>(view: &'a View, service: &str) -> impl Iterator<Item = Endpoint> + use<'a> {
    let mut last: Option<Arc<Node>> = None;
    view.registrations.of(service).map(move |((name, id), record)| {
        last.take_if(|node| node.name != *name);
        let node = last.get_or_insert_with(|| Arc::new(Node::of(view, name).unwrap_or_else(|| Node::left(name))));
        Endpoint {
            node: node.clone(),
            id: id.clone(),
            record: record.clone().into(),
            origin: Origin::Registered,
            canary: None,
        }
    })
}

/// How many endpoints of a service may be sent traffic: instances, and registered ones.
pub fn in_rotation(view: &View, service: &Name) -> usize {
    view.healthy(service).count() + registered(view, service.as_str()).filter(Endpoint::is_in_rotation).count()
}

fn unboxed(checks: &Checks) -> impl Iterator<Item = (&Id, &Check)> {
    checks.iter().map(|(id, check)| (id, &**check))
}
