//! The one list of what the features decide: their planners, and their problems.

use crate::{backup, template};
use regrow_ec2_planner::{machines, pool};
use regrow_model::{Plan, Time, View};
use regrow_plan::Problem;
use regrow_scheduler::network;

/// A planner that the leader runs, after those of the groups.
pub(crate) struct Planner {
    pub(crate) plan: fn(&View, Time) -> Plan,
    /// Whether it reads the records of instances, templates or proxies now. Those change often, and do not drop its last plan.
    pub(crate) watches_instances: fn(&View) -> bool,
}

pub(crate) const PLANNERS: &[Planner] = &[
    Planner { plan: regrow_app_planner::plan, watches_instances: regrow_app_planner::is_watching },
    Planner { plan: machines::plan, watches_instances: |_| true },
    // Floating addresses follow the reports of the proxies.
    Planner { plan: pool::plan, watches_instances: |view| pool::floating(view).is_some() },
    // A network that is turned off waits for instances.
    Planner { plan: network::plan, watches_instances: |view| network::settings(view).is_none() },
];

/// Those that may cause the others come first.
const PROBLEMS: &[fn(&View, Time) -> Vec<Problem>] = &[
    regrow_scheduler::problems,
    backup::problems,
    regrow_proxy_planner::problems,
    template::problems,
    regrow_ec2_planner::problems,
    regrow_database_planner::problems,
    regrow_backup_planner::problems,
    regrow_app_planner::problems,
];

/// All problems of the cluster.
pub fn problems(view: &View, now: Time) -> Vec<Problem> {
    PROBLEMS.iter().flat_map(|problems| problems(view, now)).collect()
}
