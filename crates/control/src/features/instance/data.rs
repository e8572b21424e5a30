//! A node remembers which slots have their data on it, and records that again when the store has lost it. Otherwise such a
//! slot would count as new, and start on any node with an empty folder.

use crate::features::record;
use regrow_model::key::{Change, Record};
use regrow_model::{InstanceId, Name, Planned, Ref, View, observed};

/// Takes a slot's record into the node's memory. A record that is gone changes nothing: Regrow never deletes one.
pub(crate) fn remember(view: &mut View, node: &Name, id: &InstanceId) {
    match view.data.get(id) {
        Some(data) if data.node == *node => drop(view.local.data.insert(id.clone(), observed::Data::clone(data))),
        Some(_) => drop(view.local.data.remove(id)),
        None => {}
    }
}

/// Writes the records that the store lacks.
pub(super) fn restore<'a>(view: &'a View, node: &'a Name) -> impl Iterator<Item = Planned> + 'a {
    let lost = view.local.data.iter().filter(move |(id, data)| data.node == *node && !view.data.contains_key(*id));
    lost.map(move |(id, data)| {
        let changes = vec![Change::Put(Record::Data(id.clone(), data.clone()))];
        record(Ref::instance(id), changes, format!("the data of {id} is on {node}"), &data.cause)
    })
}
