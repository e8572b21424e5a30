//! Tables of the view with an index, so that a node finds its own records without a scan. Each reads like its plain map.

use crate::key::Keep;
use crate::{Entry, InstanceId, Name, Revision, desired, observed};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

/// A record that belongs to a node.
pub trait HasNode {
    /// That node.
    fn node(&self) -> &Name;
}

/// Records of instances, by instance and by node.
#[derive(Clone, Debug)]
pub struct InstanceTable<T> {
    all: BTreeMap<InstanceId, Entry<T>>,
    /// Shared between copies: most changes of a record leave it on its node.
    by_node: BTreeMap<Name, Arc<BTreeSet<InstanceId>>>,
}

type OfService = BTreeMap<InstanceId, Entry<observed::Endpoint>>;

/// The endpoints of instances, by service and by group.
#[derive(Clone, Debug, Default)]
pub struct Endpoints {
    by_service: BTreeMap<Name, OfService>,
    /// For each group the services that have endpoints of it; more than one while a roll-out changes its service.
    services: BTreeMap<Name, BTreeSet<Name>>,
}

impl HasNode for desired::Assignment {
    fn node(&self) -> &Name {
        &self.node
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

    /// For changes that leave each record on its node.
    pub(crate) fn records_mut(&mut self) -> &mut BTreeMap<InstanceId, Entry<T>> {
        &mut self.all
    }

    fn unlist(&mut self, node: &Name, id: &InstanceId) {
        let Some(ids) = self.by_node.get_mut(node) else { return };
        Arc::make_mut(ids).remove(id);
        if ids.is_empty() {
            self.by_node.remove(node);
        }
    }
}

impl<T> Default for InstanceTable<T> {
    fn default() -> Self {
        InstanceTable { all: BTreeMap::new(), by_node: BTreeMap::new() }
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
        let node = entry.node().clone();
        match self.all.insert(id.clone(), entry) {
            Some(old) if *old.node() == node => return,
            Some(old) => self.unlist(old.node(), &id),
            None => {}
        }
        Arc::make_mut(self.by_node.entry(node).or_default()).insert(id);
    }

    fn remove(&mut self, (id,): &(InstanceId,)) {
        if let Some(old) = self.all.remove(id) {
            self.unlist(old.node(), id);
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

    /// For changes that add and remove none.
    pub(crate) fn records_mut(&mut self) -> &mut BTreeMap<Name, OfService> {
        &mut self.by_service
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
        self.services.entry(id.group.clone()).or_default().insert(service.clone());
        self.by_service.put((service, id), entry);
    }

    fn remove(&mut self, key @ (service, id): &(Name, InstanceId)) {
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
