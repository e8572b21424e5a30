//! Changes to the records of machines, each as one transaction.

use regrow_model::event::Draft;
use regrow_model::key::{Change, Record};
use regrow_model::machines::{MachineGroupState, Notice};
use regrow_model::{Key, Name, Recorded, Revision, View};

/// What a controller or a spot instance has to record.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// The result of a round for this group.
    Update(Name, Update),
    /// What this node has read in its instance's metadata.
    Notice(Name, Notice),
}

/// The result of a round.
#[derive(Clone, Debug, PartialEq)]
pub struct Update {
    /// The revision of the state that it was computed from.
    pub base: Revision,
    /// `None`: the group has left the spec, and has no machines any more.
    pub state: Option<Box<MachineGroupState>>,
    /// What has happened.
    pub events: Vec<Draft>,
}

/// Why a request about machines is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MachineError {
    /// Another leader has written the state since. The next round starts from that.
    #[error("the state of group `{0}` has changed")]
    Stale(Name),
    /// The caller's fault.
    #[error("machines are replaced, not restarted: `regrow group replace {0}`")]
    Restart(Name),
}

impl Request {
    /// Its transaction.
    pub fn work_out(&self, view: &View) -> Result<Recorded, MachineError> {
        match self {
            Request::Update(group, Update { base, state, events }) => {
                let key = Key::Machines(group.clone());
                if view.revision_of(&key) != *base {
                    return Err(MachineError::Stale(group.clone()));
                }
                let put = |state| Change::Put(Record::Machines(group.clone(), state));
                Ok(Recorded { changes: vec![state.clone().map_or(Change::Delete(key), put)], events: events.clone() })
            }
            Request::Notice(node, new) => {
                // Each notice counts once, with the time at which it was first seen.
                let old = view.notices.get(node).map(|old| **old).unwrap_or_default();
                let notice = Some(old.or(*new)).filter(|notice| *notice != old);
                let changes = notice.map(|notice| Change::Put(Record::Notice(node.clone(), notice)));
                Ok(Recorded { changes: changes.into_iter().collect(), events: Vec::new() })
            }
        }
    }
}
