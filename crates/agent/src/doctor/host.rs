//! Checks this machine.

use regrow_control::doctor::{Finding, clock, denials, resources};
use regrow_node::clock::now;
use regrow_node::doctor::{audit_log, disk, is_clock_synchronised, memory, open_files};
use std::path::Path;

pub(super) async fn check(data: &Path) -> Vec<Finding> {
    let (is_synchronised, disk, audit_log) = tokio::join!(is_clock_synchronised(), disk(data.to_owned()), audit_log());
    let folder = data.to_string_lossy();
    let mut findings = vec![
        clock::synchronisation(is_synchronised),
        resources::open_files(open_files()),
        resources::disk(&folder, disk),
        resources::memory(memory()),
    ];
    findings.extend(denials::judge(audit_log, &folder, now()));
    findings
}
