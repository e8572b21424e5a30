//! What the cloud has said of one group.

use super::cloud::{Instance, TargetHealth};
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
    pub(super) zones: Option<BTreeMap<String, String>>,
    /// Prices have come, or the attempt has failed.
    pub(super) has_asked_prices: bool,
    /// `None`: the last query failed, or there was none yet.
    pub(super) load: Option<f64>,
    /// What the schedule says, and the minute for which that was worked out.
    pub(super) scheduled: Option<(u64, Option<u32>)>,
}

impl CloudView {
    /// Forgets what depends on the spec.
    pub(super) fn forget_settings(&mut self) {
        (self.zones, self.has_asked_prices, self.load, self.scheduled) = (None, false, None, None);
    }

    pub(super) fn is_long_missing(&self, name: &Name, now: Time) -> bool {
        self.missing_since.get(name).is_some_and(|since| now.since(*since) >= CONSISTENT_WITHIN)
    }
}
