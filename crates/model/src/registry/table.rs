//! The registered endpoints of a view.

use super::{Id, Registration};
use crate::key::Keep;
use crate::{Entry, Revision};
use std::collections::BTreeMap;

/// All registered endpoints, by node and by service.
#[derive(Clone, Debug, Default)]
pub struct Registrations {
    by_node: BTreeMap<Id, BTreeMap<Id, Entry<Registration>>>,
    by_service: BTreeMap<String, BTreeMap<(Id, Id), Entry<Registration>>>,
}

impl Registrations {
    /// One endpoint.
    pub fn get(&self, node: &Id, id: &Id) -> Option<&Entry<Registration>> {
        self.by_node.get(node)?.get(id)
    }

    /// The endpoints of a node, by id.
    pub fn on<'a>(&'a self, node: &Id) -> impl ExactSizeIterator<Item = (&'a Id, &'a Entry<Registration>)> + use<'a> {
        self.by_node.get(node).map(BTreeMap::iter).unwrap_or_default()
    }

    /// The endpoints of a service, by node and id. `service`: in lower case.
    pub fn of<'a>(&'a self, service: &str) -> impl Iterator<Item = (&'a (Id, Id), &'a Entry<Registration>)> + use<'a> {
        self.by_service.get(service).into_iter().flatten()
    }

    /// The nodes that have endpoints.
    pub fn nodes(&self) -> impl Iterator<Item = &Id> {
        self.by_node.keys()
    }

    /// The services that have endpoints, in lower case.
    pub fn services(&self) -> impl Iterator<Item = &str> {
        self.by_service.keys().map(String::as_str)
    }
}

impl Keep<(Id, Id)> for Registrations {
    type Record = Registration;

    fn put(&mut self, key: (Id, Id), entry: Entry<Registration>) {
        self.remove(&key);
        self.by_service.put((entry.service.as_str().to_ascii_lowercase(), key.clone()), entry.clone());
        self.by_node.put(key, entry);
    }

    fn remove(&mut self, key: &(Id, Id)) {
        let Some(entry) = self.get(&key.0, &key.1) else { return };
        let service = entry.service.as_str().to_ascii_lowercase();
        Keep::remove(&mut self.by_service, &(service, key.clone()));
        Keep::remove(&mut self.by_node, key);
    }

    fn revision(&self, key: &(Id, Id)) -> Option<Revision> {
        self.by_node.revision(key)
    }
}
