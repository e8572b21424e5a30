//! Tables of the view with an index, so that planners find records without a scan. Each reads like its plain map.

use crate::key::Keep;
use crate::observed::EndpointState;
use crate::{Entry, InstanceId, Name, Revision, desired, observed};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;

/// A record that belongs to a node.
pub trait HasNode {
    /// That node.
    fn node(&self) -> &Name;

    /// The address and port that the record reserves there.
    fn port(&self) -> Option<(&str, u16)> {
        None
    }
}

/// Records of instances, by instance, by node and by port.
#[derive(Clone, Debug)]
pub struct InstanceTable<T> {
    all: BTreeMap<InstanceId, Entry<T>>,
    /// Shared between copies: most changes of a record leave it on its node.
    by_node: BTreeMap<Name, Arc<BTreeSet<InstanceId>>>,
    by_address: BTreeMap<Arc<str>, Arc<ByPort>>,
}

type ByPort = BTreeMap<u16, Vec<InstanceId>>;

type OfService = BTreeMap<InstanceId, Entry<observed::Endpoint>>;

/// The endpoints of instances, by service and by group.
#[derive(Clone, Debug, Default)]
pub struct Endpoints {
    by_service: BTreeMap<Name, OfService>,
    /// For each group the services that have endpoints of it; more than one while a roll-out changes its service.
    services: BTreeMap<Name, BTreeSet<Name>>,
    by_node: BTreeMap<Name, Arc<BTreeSet<(Name, InstanceId)>>>,
    unhealthy: usize,
}

impl HasNode for desired::Assignment {
    fn node(&self) -> &Name {
        &self.node
    }

    fn port(&self) -> Option<(&str, u16)> {
        Some((&self.address, self.port))
    }
}

impl HasNode for observed::Instance {
    fn node(&self) -> &Name {
        &self.node
    }
}

impl<T> InstanceTable<T> {
    /// The instances that have their record on a node, in order.
    pub fn ids_on<'a>(&'a self, node: &Name) -> impl ExactSizeIterator<Item = &'a InstanceId> + use<'a, T> {
        self.by_node.get(node).map(|ids| ids.iter()).unwrap_or_default()
    }

    /// The same with their records.
    pub fn on<'a>(&'a self, node: &Name) -> impl Iterator<Item = (&'a InstanceId, &'a Entry<T>)> + use<'a, T> {
        self.ids_on(node).map(|id| (id, &self.all[id]))
    }

    /// Whether an instance has its record on a node.
    pub fn is_on(&self, node: &Name, id: &InstanceId) -> bool {
        self.by_node.get(node).is_some_and(|ids| ids.contains(id))
    }

    /// The records of a group, in the order of their slots.
    pub fn of_group<'a>(&'a self, group: &Name) -> impl Iterator<Item = (&'a InstanceId, &'a Entry<T>)> + use<'a, T> {
        self.all.range(slots(group))
    }

    /// The instances that reserve a port of an address.
    pub fn ids_at(&self, address: &str, port: u16) -> &[InstanceId] {
        self.by_address.get(address).and_then(|ports| ports.get(&port)).map_or(&[], Vec::as_slice)
    }

    /// For changes that leave each record on its node and port.
    pub(crate) fn records_mut(&mut self) -> &mut BTreeMap<InstanceId, Entry<T>> {
        &mut self.all
    }
}

impl<T: HasNode> InstanceTable<T> {
    fn list(&mut self, id: InstanceId, record: &T) {
        if let Some((address, port)) = record.port() {
            Arc::make_mut(self.by_address.entry(address.into()).or_default()).entry(port).or_default().push(id.clone());
        }
        Arc::make_mut(self.by_node.entry(record.node().clone()).or_default()).insert(id);
    }

    fn unlist(&mut self, id: &InstanceId, record: &T) {
        if let Some((address, port)) = record.port() {
            self.release(id, address, port);
        }
        let Some(ids) = self.by_node.get_mut(record.node()) else { return };
        Arc::make_mut(ids).remove(id);
        if ids.is_empty() {
            self.by_node.remove(record.node());
        }
    }

    fn release(&mut self, id: &InstanceId, address: &str, port: u16) {
        let Some(ports) = self.by_address.get_mut(address).map(Arc::make_mut) else { return };
        let Some(ids) = ports.get_mut(&port) else { return };
        ids.retain(|other| other != id);
        if ids.is_empty() {
            ports.remove(&port);
        }
        if ports.is_empty() {
            self.by_address.remove(address);
        }
    }
}

impl<T> Default for InstanceTable<T> {
    fn default() -> Self {
        InstanceTable { all: BTreeMap::new(), by_node: BTreeMap::new(), by_address: BTreeMap::new() }
    }
}

impl<T> Deref for InstanceTable<T> {
    type Target = BTreeMap<InstanceId, Entry<T>>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl<T: HasNode> Keep<(InstanceId,)> for InstanceTable<T> {
    type Record = T;

    fn put(&mut self, (id,): (InstanceId,), entry: Entry<T>) {
        let new = entry.value.clone();
        match self.all.insert(id.clone(), entry) {
            Some(old) if old.node() == new.node() && old.port() == new.port() => return,
            Some(old) => self.unlist(&id, &old),
            None => {}
        }
        self.list(id, &new);
    }

    fn remove(&mut self, (id,): &(InstanceId,)) {
        if let Some(old) = self.all.remove(id) {
            self.unlist(id, &old);
        }
    }

    fn revision(&self, key: &(InstanceId,)) -> Option<Revision> {
        self.all.revision(key)
    }
}

impl Endpoints {
    /// The endpoints of an instance, of whichever life, in the order of their services.
    pub fn of<'a, 'id>(
        &'a self,
        id: &'id InstanceId,
    ) -> impl Iterator<Item = (&'a Name, &'a Entry<observed::Endpoint>)> + use<'a, 'id> {
        let services = self.services.get(&id.group).into_iter().flatten();
        services.filter_map(move |service| Some((service, self.by_service.get(service)?.get(id)?)))
    }

    /// The endpoints on a node, in the order of their services.
    pub fn on<'a>(
        &'a self,
        node: &Name,
    ) -> impl Iterator<Item = (&'a Name, &'a InstanceId, &'a observed::Endpoint)> + use<'a> {
        let keys = self.by_node.get(node).into_iter().flat_map(|keys| keys.iter());
        keys.map(|(service, id)| (service, id, &*self.by_service[service][id]))
    }

    /// How many are starting or failing.
    pub fn unhealthy(&self) -> usize {
        self.unhealthy
    }

    /// The groups that have endpoints.
    pub fn groups(&self) -> impl Iterator<Item = &Name> {
        self.services.keys()
    }

    /// The endpoints of a group with their services, in the order of those.
    pub fn of_group<'a>(
        &'a self,
        group: &Name,
    ) -> impl Iterator<Item = (&'a InstanceId, &'a Name, &'a Entry<observed::Endpoint>)> + use<'a> {
        let (services, slots) = (self.services.get(group).into_iter().flatten(), slots(group));
        services.flat_map(move |service| {
            self.by_service[service].range(slots.clone()).map(move |(id, it)| (id, service, it))
        })
    }

    /// For changes that add and remove none, and keep their states and nodes.
    pub(crate) fn records_mut(&mut self) -> &mut BTreeMap<Name, OfService> {
        &mut self.by_service
    }

    fn unlist(&mut self, key: &(Name, InstanceId), node: &Name) {
        if self.by_node.get_mut(node).map(Arc::make_mut).is_some_and(|keys| keys.remove(key) && keys.is_empty()) {
            self.by_node.remove(node);
        }
    }
}

impl Deref for Endpoints {
    type Target = BTreeMap<Name, OfService>;

    fn deref(&self) -> &Self::Target {
        &self.by_service
    }
}

impl Keep<(Name, InstanceId)> for Endpoints {
    type Record = observed::Endpoint;

    fn put(&mut self, (service, id): (Name, InstanceId), entry: Entry<observed::Endpoint>) {
        let (node, key) = (entry.node.clone(), (service.clone(), id.clone()));
        self.unhealthy += usize::from(is_unhealthy(&entry));
        if let Some(old) = self.by_service.entry(service.clone()).or_default().insert(id.clone(), entry) {
            self.unhealthy -= usize::from(is_unhealthy(&old));
            if old.node == node {
                return;
            }
            self.unlist(&key, &old.node);
        }
        self.services.entry(id.group).or_default().insert(service);
        Arc::make_mut(self.by_node.entry(node).or_default()).insert(key);
    }

    fn remove(&mut self, key @ (service, id): &(Name, InstanceId)) {
        let Some(old) = self.by_service.get(service).and_then(|all| all.get(id)).cloned() else { return };
        self.unhealthy -= usize::from(is_unhealthy(&old));
        self.unlist(key, &old.node);
        Keep::remove(&mut self.by_service, key);
        let first = InstanceId { group: id.group.clone(), slot: 0 };
        let next = self.by_service.get(service).and_then(|all| all.range(first..).next());
        if next.is_none_or(|(other, _)| other.group != id.group)
            && let Some(services) = self.services.get_mut(&id.group)
        {
            services.remove(service);
            if services.is_empty() {
                self.services.remove(&id.group);
            }
        }
    }

    fn revision(&self, key: &(Name, InstanceId)) -> Option<Revision> {
        self.by_service.revision(key)
    }
}

fn slots(group: &Name) -> RangeInclusive<InstanceId> {
    InstanceId { group: group.clone(), slot: 0 }..=InstanceId { group: group.clone(), slot: u32::MAX }
}

fn is_unhealthy(endpoint: &observed::Endpoint) -> bool {
    matches!(endpoint.state, EndpointState::Starting | EndpointState::Failing)
}
