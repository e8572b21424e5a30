//! Counts of what this agent has recorded.

use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::{Kind, Name};
use std::collections::BTreeMap;

/// How often something happened to each group or template since the agent started. Exactly one agent records each event,
/// so that the sums over all agents are right.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Starts of instances in slots that had run before, by group.
    pub(super) restarts: BTreeMap<Name, u64>,
    /// Instances that ended by themselves or could not be started, by group.
    pub failures: BTreeMap<Name, u64>,
    /// Returns to the last good version, by group.
    pub(super) group_rollbacks: BTreeMap<Name, u64>,
    /// Returns to the last good files, by template.
    pub(super) template_rollbacks: BTreeMap<Name, u64>,
}

impl Tally {
    /// What a transaction tells, to be added once it is committed.
    pub fn of(changes: &[Change]) -> Tally {
        let mut tally = Tally::default();
        for change in changes {
            let Change::Put(Record::Event(_, event)) = change else { continue };
            let (table, name) = match (event.kind, event.object.kind) {
                (EventKind::Started, Kind::Instance) => match event.object.instance_id() {
                    Some(id) if is_restart(changes, &id) => (&mut tally.restarts, id.group),
                    _ => continue,
                },
                (EventKind::Exited | EventKind::StartFailed, Kind::Instance) => match event.object.instance_id() {
                    Some(id) => (&mut tally.failures, id.group),
                    None => continue,
                },
                (EventKind::RolledBack, Kind::Group) => (&mut tally.group_rollbacks, event.object.name.clone()),
                (EventKind::Restored, Kind::Template) => (&mut tally.template_rollbacks, event.object.name.clone()),
                _ => continue,
            };
            *table.entry(name).or_default() += 1;
        }
        tally
    }

    /// Adds another one.
    pub fn add(&mut self, other: Tally) {
        let Tally { restarts, failures, group_rollbacks, template_rollbacks } = other;
        for (table, more) in [
            (&mut self.restarts, restarts),
            (&mut self.failures, failures),
            (&mut self.group_rollbacks, group_rollbacks),
            (&mut self.template_rollbacks, template_rollbacks),
        ] {
            for (name, count) in more {
                *table.entry(name).or_default() += count;
            }
        }
    }
}

/// Whether the instance that a transaction records as started is not the first of its slot.
fn is_restart(changes: &[Change], id: &regrow_model::InstanceId) -> bool {
    changes.iter().any(|change| match change {
        Change::Put(Record::Instance(started, record)) => started == id && record.incarnation > 1,
        _ => false,
    })
}
