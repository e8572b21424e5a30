//! Groups of machines and address pools. Only the leader has these metrics.

use super::MetricKind::{Counter, Gauge};
use super::Page;
use regrow_ec2_planner::machines::MachineState;
use regrow_ec2_planner::machines::{self, MachineGroupStatus};
use regrow_ec2_planner::pool;
use regrow_model::machines::Market;
use regrow_model::{Time, View};

pub(super) fn write(page: &mut Page, view: &View, now: Time) {
    let groups = machines::statuses(view, now);
    let mut serving = page.metric("regrow_machines_serving", Gauge, "Machines of a group that serve, by market.");
    for (group, market) in groups.iter().flat_map(|group| [(group, Market::Spot), (group, Market::OnDemand)]) {
        let count = group.machines.iter().filter(|it| it.state == MachineState::SERVING && it.market == market).count();
        serving.add(&[("group", group.name.as_str()), ("market", &market.to_string())], count as f64);
    }
    let mut each = |name, kind, help, value: fn(&MachineGroupStatus) -> f64| {
        let mut metric = page.metric(name, kind, help);
        groups.iter().for_each(|group| metric.add(&[("group", group.name.as_str())], value(group)));
    };
    each("regrow_machines_target", Gauge, "Machines of a group that must serve.", |it| it.target.into());
    each("regrow_machines_unknown", Gauge, "Instances with a group's tags that it does not know.", |it| {
        it.unknown.len() as f64
    });
    each("regrow_machines_api_calls", Gauge, "Calls to AWS for a group in the last minute.", |it| {
        it.calls_last_minute.into()
    });
    each("regrow_machines_cost_dollars_total", Counter, "What the machines of a group have cost.", |it| it.cost.spent);
    let mut free = page.metric("regrow_pool_free_addresses", Gauge, "Addresses of a pool that can be handed out.");
    pool::statuses(view).iter().for_each(|pool| free.add(&[("pool", pool.name.as_str())], pool.free as f64));
}
