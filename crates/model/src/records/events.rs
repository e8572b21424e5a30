//! The events of a view, and which of them go when there are too many.

use crate::key::Keep;
use crate::limits::{EVENTS_KEPT, EVENTS_OF_OBJECT_KEPT, OLDER_EVENTS_KEPT};
use crate::{Entry, Event, EventId, Kind, Ref, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All events in the store, the oldest first. Cloning shares them.
///
/// An event that this agent cannot read, as of a newer release, has only its id: it counts, and is removed like the others.
#[derive(Clone, Debug, Default)]
pub struct Events {
    all: Arc<BTreeMap<EventId, Option<Arc<Event>>>>,
    by_subject: Arc<BTreeMap<Option<Ref>, Arc<BTreeSet<EventId>>>>,
}

impl Events {
    /// The ids of all.
    pub fn ids(&self) -> impl DoubleEndedIterator<Item = &EventId> {
        self.all.keys()
    }

    /// Those that this agent can read.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&EventId, &Event)> {
        self.all.iter().filter_map(|(id, event)| Some((id, event.as_deref()?)))
    }

    /// The `count` events to remove next; none until so many are beyond the limits.
    ///
    /// The newest [`EVENTS_KEPT`] stay. Of the older ones, those of busy objects go first, so that a crash loop cannot push out
    /// the history of another group.
    pub fn surplus(&self, count: usize) -> Vec<&EventId> {
        if self.all.len() < EVENTS_KEPT + OLDER_EVENTS_KEPT + count {
            return Vec::new();
        }
        let Some(first_kept) = self.ids().nth_back(EVENTS_KEPT - 1) else { return Vec::new() };
        let of_busy = self.by_subject.values().flat_map(|ids| {
            let excess = ids.len().saturating_sub(EVENTS_OF_OBJECT_KEPT);
            ids.iter().take(excess.min(count)).filter(|id| *id < first_kept)
        });
        let of_busy: BTreeSet<&EventId> = of_busy.collect();
        let others = self.ids().filter(|id| !of_busy.contains(id));
        of_busy.iter().copied().chain(others).take(count).collect()
    }

    pub(crate) fn insert(&mut self, id: EventId, event: Option<Arc<Event>>) {
        self.delete(&id);
        let ids = Arc::make_mut(&mut self.by_subject).entry(event.as_deref().map(subject)).or_default();
        Arc::make_mut(ids).insert(id.clone());
        Arc::make_mut(&mut self.all).insert(id, event);
    }

    fn delete(&mut self, id: &EventId) {
        let Some(event) = Arc::make_mut(&mut self.all).remove(id) else { return };
        let (by_subject, subject) = (Arc::make_mut(&mut self.by_subject), event.as_deref().map(subject));
        let Some(ids) = by_subject.get_mut(&subject) else { return };
        Arc::make_mut(ids).remove(id);
        if ids.is_empty() {
            by_subject.remove(&subject);
        }
    }
}

/// The events of instances count for their group.
fn subject(event: &Event) -> Ref {
    event.object.instance_id().map_or_else(|| event.object.clone(), |id| Ref::new(Kind::Group, &id.group))
}

impl Keep<(EventId,)> for Events {
    type Record = Event;

    fn put(&mut self, (id,): (EventId,), entry: Entry<Event>) {
        self.insert(id, Some(entry.value));
    }

    fn remove(&mut self, (id,): &(EventId,)) {
        self.delete(id);
    }

    fn revision(&self, _: &(EventId,)) -> Option<Revision> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::EventKind;
    use crate::{CauseId, Name, Time};

    const ALL: usize = EVENTS_KEPT + OLDER_EVENTS_KEPT;

    /// The objects of the events that stay, the oldest first.
    fn kept(objects: impl Iterator<Item = String>) -> Vec<String> {
        let (mut events, node) = (Events::default(), Name::new("n1").unwrap());
        for (number, object) in objects.enumerate() {
            let at = Time(number as u64);
            let (object, cause, message) = (object.parse().unwrap(), CauseId::new(at, 0), String::new());
            let event = Event { at, node: node.clone(), kind: EventKind::Exited, object, message, detail: None, cause };
            events.insert(EventId::new(at, 0, &node), Some(event.into()));
            let surplus: Vec<EventId> = events.surplus(1_000).into_iter().cloned().collect();
            surplus.into_iter().for_each(|id| events.remove(&(id,)));
        }
        events.iter().map(|(_, event)| event.object.to_string()).collect()
    }

    #[test]
    fn a_busy_group_leaves_the_last_events_of_others() {
        let quiet = (0..EVENTS_OF_OBJECT_KEPT + 20).map(|slot| format!("instance/db-{slot}"));
        let busy = (0..ALL + 2_000).map(|slot| format!("instance/web-{}", slot % 500));
        let kept = kept(quiet.clone().chain(busy));
        assert_eq!(kept[..EVENTS_OF_OBJECT_KEPT], quiet.skip(20).collect::<Vec<_>>());
        assert!(kept[EVENTS_OF_OBJECT_KEPT].starts_with("instance/web-") && kept.len() < ALL + 1_000);
    }

    #[test]
    fn many_quiet_objects_leave_the_newest_events_of_a_busy_one() {
        let quiet = (0..ALL).map(|number| format!("secret/s{number}"));
        let kept = kept(quiet.chain((0..2_000).map(|_| "group/web".to_owned())));
        assert_eq!((kept.len(), kept[0].as_str()), (ALL, "secret/s2000"));
        assert_eq!(kept.iter().filter(|object| *object == "group/web").count(), 2_000);
    }
}
