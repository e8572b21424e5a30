//! A node remembers which slots have their data on it, and records that again when the store has lost it. Otherwise such a
//! slot would count as new, and start on any node with an empty folder.

use regrow_model::data::DataState;
use regrow_model::key::{Change, Record};
use regrow_model::{InstanceId, Key, Name, Planned, Ref, View, observed};
use regrow_plan::record;

/// Takes a slot's record into the node's memory. A record that is gone stays there, unless it was forgotten first.
pub fn remember(view: &mut View, node: &Name, id: &InstanceId) {
    let was_forgotten = view.local.data.get(id).is_some_and(|data| data.state == DataState::Forgotten);
    match view.data.get(id) {
        Some(data) if data.node == *node => drop(view.local.data.insert(id.clone(), observed::Data::clone(data))),
        None if !was_forgotten => {}
        Some(_) | None => drop(view.local.data.remove(id)),
    }
}

/// Writes the records that the store lacks, and deletes the forgotten ones.
pub(crate) fn sync<'a>(view: &'a View, node: &'a Name) -> impl Iterator<Item = Planned> + 'a {
    let own = view.local.data.iter().filter(move |(_, data)| data.node == *node);
    own.filter_map(move |(id, data)| {
        let object = || Ref::instance(id);
        let is_stored = view.data.contains_key(id);
        let is_forgotten = data.state == DataState::Forgotten;
        if is_forgotten && is_stored {
            let changes = vec![Change::Delete(Key::Data(id.clone()))];
            Some(record(object(), changes, format!("{id} has no data any more"), &data.cause))
        } else if !is_forgotten && !is_stored {
            let changes = vec![Change::Put(Record::Data(id.clone(), data.clone()))];
            Some(record(object(), changes, format!("the data of {id} is on {node}"), &data.cause))
        } else {
            None
        }
    })
}
