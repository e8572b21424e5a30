//! The plans of all planners, merged.

use super::cache::PlanCache;
use regrow_model::{Name, Plan, Time, View};

/// The plans of all planners, split by which agent may carry them out.
pub(super) struct Plans {
    /// This node's own objects.
    pub(super) node: Plan,
    /// The cluster's, which only the leader carries out: what disrupts is here, so the governor weighs it.
    pub(super) cluster: Plan,
}

impl Plans {
    /// Runs all planners for all objects.
    pub(super) fn of(view: &View, node: &Name, leads: bool, now: Time) -> Plans {
        Plans {
            node: PlanCache::default().of_node(view, node, leads, now),
            cluster: Plans::of_cluster(view, leads, now),
        }
    }

    pub(super) fn of_cluster(view: &View, leads: bool, now: Time) -> Plan {
        PlanCache::default().of_cluster(view, leads, usize::MAX, now)
    }

    pub(super) fn merged(mut self) -> Plan {
        self.node.merge(self.cluster);
        self.node
    }
}
