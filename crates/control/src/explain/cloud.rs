//! What the records say of groups of machines and of address pools: a summary, and lines with details.

use super::text::ago;
use regrow_ec2_planner::machines::{MachineGroupStatus, MachineStatus};
use regrow_ec2_planner::pool::{AddressStatus, PoolStatus};
use regrow_model::{Name, Time, View};

pub(super) fn machines(view: &View, name: &Name, now: Time) -> Option<(String, Vec<String>)> {
    let status = MachineGroupStatus::of(view, name, now)?;
    let line = |machine: &MachineStatus| {
        let MachineStatus { name, state, since, market, pool, .. } = machine;
        let id = machine.id.as_ref().map(|id| format!(" ({id})")).unwrap_or_default();
        let reason = machine.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        format!("{name}{id}, {market}, {pool}, {state} for {}{reason}", ago(*since, now))
    };
    let calls =
        format!("{} calls to AWS in the last minute, of at most {}", status.calls_last_minute, status.calls_per_minute);
    let lines = status.problems.iter().chain(&status.notes).cloned().chain(status.machines.iter().map(line));
    Some((status.summary(), lines.chain([calls]).collect()))
}

pub(super) fn pool(view: &View, name: &Name) -> Option<(String, Vec<String>)> {
    let status = PoolStatus::of(view, name)?;
    let line = |address: &AddressStatus| {
        let holder = address.holder.as_ref().map(|holder| format!(", claimed by {holder}")).unwrap_or_default();
        let problem = address.problem.as_ref().map(|problem| format!(": {problem}")).unwrap_or_default();
        format!("{} is {}{holder}{problem}", address.address, address.state())
    };
    let lines = status.addresses.iter().map(line).collect();
    Some((status.summary(), lines))
}
