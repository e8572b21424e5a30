//! The lines of `regrow status` for groups of machines and address pools.

use super::overview::Status;
use super::terminal::{Paint, span};
use regrow_ec2_planner::machines::MachineState;
use regrow_ec2_planner::machines::MachineStatus;
use std::fmt::Write;

/// Most machines that are listed of one group.
const LISTED_MAX: usize = 20;

pub(super) fn machine_groups(out: &mut String, status: &Status, paint: &Paint) {
    for group in &status.machine_groups {
        let title = paint.paint("1", &format!("group/{}", group.name));
        let details = format!(
            "version {}  {} of {} calls a minute",
            group.version, group.calls_last_minute, group.calls_per_minute
        );
        let _ =
            writeln!(out, "\n{title}  {} of {} machines serve  {}", group.serving, group.target, paint.dim(&details));
        let refused = group.refused.iter().map(|why| format!("this version has failed: {why}"));
        out.extend(refused.chain(group.problems.clone()).map(|line| format!("  {}\n", paint.paint("31", &line))));
        out.extend(group.notes.iter().map(|line| format!("  {}\n", paint.paint("33", line))));
        let mut machines: Vec<&MachineStatus> = group.machines.iter().collect();
        machines.sort_by_key(|machine| machine.state == MachineState::SERVING && machine.reason.is_none());
        for machine in machines.iter().take(LISTED_MAX) {
            let line = format!(
                "  {}  {} {:<8} {:<9}  {:<12} {:<19}  {:<15} {}",
                machine.name,
                paint.state(&machine.state.to_string(), 11),
                span(status.at.since(machine.since)),
                machine.market,
                machine.pool.instance_type,
                machine.id.as_deref().unwrap_or("-"),
                machine.address.as_deref().unwrap_or("-"),
                machine.reason.as_deref().unwrap_or_default()
            );
            let _ = writeln!(out, "{}", line.trim_end());
        }
        if machines.len() > LISTED_MAX {
            let _ = writeln!(out, "  and {} more: `regrow explain group/{}`", machines.len() - LISTED_MAX, group.name);
        }
    }
}

pub(super) fn pools(out: &mut String, status: &Status, paint: &Paint) {
    let Some(width) = status.pools.iter().map(|pool| pool.name.as_str().len()).max() else { return };
    let _ = writeln!(out, "\n{}", paint.paint("1", "pools"));
    for pool in &status.pools {
        let summary = if pool.needs_attention() { paint.paint("31", &pool.summary()) } else { pool.summary() };
        let _ = writeln!(out, "  {:<width$}  {summary}", pool.name.as_str());
    }
}
