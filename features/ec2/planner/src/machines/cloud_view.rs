//! What the cloud has said of one group.

use super::cloud::{Instance, InstanceStatus, QueueMessage, TargetHealth};
use regrow_model::machines::{Machine, MachineGroupState, MachinePhase, Notice};
use regrow_model::{Name, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// EC2's lists lag behind its changes. An instance is not believed to be gone before it has been missing for so long.
const CONSISTENT_WITHIN: Duration = Duration::from_secs(300);

/// What this leader has learned, and the next one can ask for again.
#[derive(Debug, Default)]
pub(super) struct CloudView {
    /// When the last listing was complete.
    pub(super) listed_at: Option<Time>,
    pub(super) next_page: Option<String>,
    pub(super) pages: Vec<Instance>,
    /// Machines whose instances are stopped.
    pub(super) stopped: BTreeSet<Name>,
    pub(super) missing_since: BTreeMap<Name, Time>,
    /// Ids that the last listing had and the state did not.
    pub(super) unknown: BTreeSet<String>,
    /// By target group and id.
    pub(super) health: BTreeMap<String, BTreeMap<String, TargetHealth>>,
    /// Target groups that do not exist any more.
    pub(super) deleted: BTreeSet<String>,
    /// By id. `None`: the attempt has failed.
    pub(super) statuses: BTreeMap<String, Option<InstanceStatus>>,
    /// Until they are acknowledged.
    pub(super) messages: Vec<QueueMessage>,
    pub(super) zones: Option<BTreeMap<String, String>>,
    /// Prices have come, or the attempt to get them or the zones has failed.
    pub(super) has_asked_pools: bool,
    /// `None`: the last query failed, or there was none yet.
    pub(super) load: Option<f64>,
    /// What the schedule says, and the minute for which that was worked out.
    pub(super) scheduled: Option<(u64, Option<u32>)>,
}

impl CloudView {
    /// Forgets what depends on the spec.
    pub(super) fn forget_settings(&mut self) {
        (self.zones, self.has_asked_pools, self.load, self.scheduled) = (None, false, None, None);
    }

    pub(super) fn needs_zones(&self, state: &MachineGroupState) -> bool {
        self.zones.is_none() && (state.spec().capacity.spot.is_some() || state.spec().ec2.subnets.len() > 1)
    }

    pub(super) fn status(&self, machine: &Machine) -> Option<&InstanceStatus> {
        self.statuses.get(machine.id.as_ref()?)?.as_ref()
    }

    /// All that the queue has said of a machine.
    pub(super) fn notice(&self, machine: &Machine) -> Notice {
        let all = self.messages.iter().flat_map(|message| &message.notice);
        all.filter(|(id, _)| machine.id.as_ref() == Some(id)).fold(Notice::default(), |all, (_, one)| all.or(*one))
    }

    /// The receipts of the messages that have no news for a state.
    pub(super) fn recorded_in(&self, state: &MachineGroupState) -> impl Iterator<Item = String> {
        let has_news =
            |(id, new): &(String, Notice)| match state.machines.values().find(|it| it.id.as_ref() == Some(id)) {
                Some(Machine { phase, notice, .. }) => {
                    *phase < MachinePhase::Terminating && notice.interruption.is_none() && notice.or(*new) != *notice
                }
                // It may be for a launch whose answer was lost.
                None => state.machines.values().any(|machine| machine.id.is_none()),
            };
        self.messages.iter().filter(move |it| !it.notice.as_ref().is_some_and(has_news)).map(|it| it.receipt.clone())
    }

    /// Whether a target group is known to have no connection to a machine.
    pub(super) fn has_drained(&self, group: &str, machine: &Machine) -> bool {
        let known = self.health.get(group).zip(machine.id.as_ref());
        self.deleted.contains(group) || known.is_some_and(|(health, id)| !health.contains_key(id))
    }

    pub(super) fn is_long_missing(&self, name: &Name, now: Time) -> bool {
        self.missing_since.get(name).is_some_and(|since| now.since(*since) >= CONSISTENT_WITHIN)
    }
}
