//! What the machines of a group cost. Each counts from its launch until it is terminated.

use regrow_model::Time;
use regrow_model::machines::{Cost, Machine, MachineGroupState, MachinePhase, Market};
use regrow_model::price::Price;

/// The sums up to a time. Machines and prices have been as they are since the sums were written.
pub(super) fn until(state: &MachineGroupState, now: Time) -> Cost {
    add(Cost { until: now, ..state.cost }, state, now.since(state.cost.until).as_secs_f64() / 3_600.0)
}

/// What one hour costs as things are.
pub(super) fn hourly(state: &MachineGroupState, now: Time) -> Cost {
    add(Cost { since: now, until: now.after(std::time::Duration::from_secs(3_600)), ..Cost::default() }, state, 1.0)
}

/// `None`: it is not known.
pub(super) fn price(state: &MachineGroupState, machine: &Machine) -> Option<Price> {
    match machine.market {
        Market::Spot => state.pool(&machine.pool)?.spot_price,
        Market::OnDemand => list_price(state, machine),
    }
}

fn list_price(state: &MachineGroupState, machine: &Machine) -> Option<Price> {
    state.spec().ec2.on_demand_prices.get(&machine.pool.instance_type).copied()
}

fn add(mut cost: Cost, state: &MachineGroupState, hours: f64) -> Cost {
    for machine in state.machines.values().filter(|it| it.id.is_some() && it.phase != MachinePhase::Terminated) {
        match machine.market {
            Market::Spot => cost.spot_hours += hours,
            Market::OnDemand => cost.on_demand_hours += hours,
        }
        let (paid, list) = (price(state, machine).map(Price::dollars), list_price(state, machine).map(Price::dollars));
        cost.spent += paid.unwrap_or_default() * hours;
        match paid.zip(list) {
            Some((paid, list)) => cost.saved += (list - paid) * hours,
            None => cost.unpriced_hours += hours,
        }
    }
    cost
}
