//! The plans of all planners, merged.

use crate::features::{deploy, group, image, instance, machines, member, pool, template, unknown};
use crate::governor;
use regrow_model::{Name, Plan, Time, View};

/// The plans of all planners, split by which agent may carry them out.
pub(super) struct Plans {
    /// This node's own objects.
    pub(super) node: Plan,
    /// The cluster's, which only the leader carries out: what disrupts is here, so the governor weighs it.
    pub(super) cluster: Plan,
}

impl Plans {
    pub(super) fn of(view: &View, node: &Name, leads: bool, now: Time) -> Plans {
        Plans { node: Plans::of_node(view, node, leads, now), cluster: Plans::of_cluster(view, leads, now) }
    }

    pub(super) fn of_node(view: &View, node: &Name, leads: bool, now: Time) -> Plan {
        // Verdicts on nodes come first: what they change is what the others wait for.
        let mut own = member::plan(view, node, leads, now);
        own.merge(unknown::spare(view, template::plan(view, node, now)));
        own.merge(image::plan(view, node, now));
        own.merge(instance::plan(view, node, now));
        own
    }

    pub(super) fn of_cluster(view: &View, leads: bool, now: Time) -> Plan {
        let mut cluster = member::confirm(view, now);
        cluster.merge(group::plan(view, now));
        if leads {
            cluster.merge(unknown::spare(view, deploy::plan(view, now)));
            cluster.merge(machines::plan(view, now));
            cluster.merge(unknown::spare(view, pool::plan(view, now)));
        }
        governor::admit(view, now, cluster)
    }

    pub(super) fn merged(mut self) -> Plan {
        self.node.merge(self.cluster);
        self.node
    }
}
