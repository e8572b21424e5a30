//! Nodes whose agents run, but that cannot start anything.

use super::Fleet;
use regrow_control::reconcile::Input;
use regrow_model::Observation;
use regrow_model::condition::Subject;
use regrow_scheduler::condition;

/// Why the starts on a node fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sickness {
    /// Its agent finds that out by itself.
    DiskFull,
    /// Only a start shows it.
    NoProgram,
}

impl Fleet<'_> {
    pub(super) fn draw_sickness(&mut self) -> Sickness {
        if self.rng.chance(500) { Sickness::DiskFull } else { Sickness::NoProgram }
    }

    /// Makes a node sick, and kills one of its instances.
    pub(super) fn sicken(&mut self, host: usize, sickness: Sickness) {
        self.hosts[host].sickness = Some(sickness);
        self.kill_process(host);
    }

    /// The agent checks its disk, and reports a change.
    pub(super) fn examine_disk(&mut self, host: usize, life: u64) {
        let one = &self.hosts[host];
        let is_full = one.sickness == Some(Sickness::DiskFull);
        if one.agent.as_ref().is_some_and(|agent| condition::has_full_disk(agent.view(), &one.name) != is_full) {
            let problem = is_full.then(|| "its disk is full".to_owned());
            self.tell(host, life, Input::Seen(Observation::Examined { subject: Subject::Disk, problem }));
        }
    }
}
