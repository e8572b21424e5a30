//! Chooses what a node reports of the checks that it runs by itself.

use super::finding::{Finding, Severity};
use std::time::Duration;

/// Time between two runs. It is longer than a reboot of a peer or a clock's first synchronisation.
pub const PERIOD: Duration = Duration::from_secs(600);

/// The result of a node's last run of the checks.
#[derive(Debug, Default)]
pub struct LastRun {
    had_problem: bool,
}

impl LastRun {
    /// The problem to report after a run. A problem counts from the second run in a row that finds one.
    ///
    /// `is_reported`: the cluster has a report from an earlier run, perhaps from before a restart of the agent.
    pub fn problem(&mut self, findings: &[Finding], is_reported: bool) -> Option<String> {
        let problems = Vec::from_iter(findings.iter().filter(|finding| finding.severity == Severity::Problem));
        let has_lasted = self.had_problem || is_reported;
        self.had_problem = !problems.is_empty();
        if !has_lasted {
            return None;
        }
        match problems.as_slice() {
            [] => None,
            [only] => Some(format!("{}; see `regrow doctor`", only.text)),
            [first, others @ ..] => Some(format!("{}, and {} more; see `regrow doctor`", first.text, others.len())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_reported_from_its_second_run_until_it_is_gone() {
        let fine = [Finding::ok("the clock agrees"), Finding::note("little memory")];
        let broken = [Finding::note("little memory"), Finding::problem("the clock is 9 s ahead")];
        let mut last_run = LastRun::default();
        assert_eq!(last_run.problem(&broken, false), None);
        assert_eq!(last_run.problem(&fine, false), None);
        assert_eq!(last_run.problem(&broken, false), None);
        assert_eq!(last_run.problem(&broken, false).as_deref(), Some("the clock is 9 s ahead; see `regrow doctor`"));
        assert_eq!(last_run.problem(&fine, true), None);
    }

    #[test]
    fn a_report_outlasts_a_restart() {
        let broken = [Finding::problem("UDP does not arrive"), Finding::problem("the clock is 9 s ahead")];
        let problem = LastRun::default().problem(&broken, true);
        assert_eq!(problem.as_deref(), Some("UDP does not arrive, and 1 more; see `regrow doctor`"));
    }
}
