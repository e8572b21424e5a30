//! Times in records when a clock is set.
//!
//! Records have the wall clock's times, so that other nodes and the next agent can read them, and planners compare them with
//! the wall clock's now. When that is set, what a view holds moves along with it ([`View::clock_set`]): what was to wait for
//! two seconds more still does. A record that comes from a clock ahead of ours, be it another node's or our own before it
//! was corrected, counts as written just now ([`View::arrived`]): nothing has happened in the future.

use crate::app::{AppState, Phase};
use crate::key::Key;
use crate::view::Entry;
use crate::{Time, View, desired, observed};
use std::sync::Arc;

/// What a time in a record says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sort {
    /// Something has happened then.
    Happened,
    /// Something is due then.
    Due,
}

use Sort::{Due, Happened};

/// A record with times that planners compare with now.
trait Timed: Clone {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort));
}

impl Timed for desired::Assignment {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.at, Happened);
        each(&mut self.not_before, Due);
    }
}

impl Timed for desired::Pause {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.at, Happened);
        self.until.iter_mut().for_each(|until| each(until, Due));
    }
}

impl Timed for observed::Node {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.since, Happened);
    }
}

impl Timed for observed::Member {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.since, Happened);
        self.confirmed.iter_mut().for_each(|confirmed| each(confirmed, Happened));
    }
}

impl Timed for observed::Service {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.at, Happened);
    }
}

impl Timed for observed::Endpoint {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.since, Happened);
        self.checks.values_mut().for_each(|check| each(&mut check.since, Happened));
    }
}

impl Timed for observed::Group {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        self.good.iter_mut().chain(&mut self.previous).for_each(|good| each(&mut good.at, Happened));
        self.rollout.iter_mut().for_each(|rollout| each(&mut rollout.since, Happened));
        self.without_primary_since.iter_mut().for_each(|since| each(since, Happened));
        self.bad.iter_mut().for_each(|bad| each(&mut bad.since, Happened));
    }
}

impl Timed for observed::Instance {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        each(&mut self.since, Happened);
        self.exit.iter_mut().for_each(|exit| each(&mut exit.at, Happened));
    }
}

impl Timed for observed::Template {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        self.written.iter_mut().chain(&mut self.loaded).for_each(|set| each(&mut set.at, Happened));
        self.bad.iter_mut().for_each(|bad| each(&mut bad.since, Happened));
        self.pending_since.iter_mut().chain(&mut self.disabled_at).for_each(|since| each(since, Happened));
        if let Some(problem) = &mut self.problem {
            each(&mut problem.since, Happened);
            each(&mut problem.retry_at, Due);
        }
    }
}

impl Timed for observed::Governor {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        self.spent.iter_mut().for_each(|spent| each(spent, Happened));
        self.batches.iter_mut().for_each(|(last, _)| each(last, Happened));
    }
}

impl Timed for observed::Images {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        for image in self.images.values_mut() {
            each(&mut image.since, Happened);
            image.failure.iter_mut().for_each(|failure| each(&mut failure.at, Happened));
        }
    }
}

impl Timed for observed::Backup {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        self.newest.iter_mut().for_each(|newest| each(&mut newest.at, Happened));
        if let Some(failure) = &mut self.failure {
            each(&mut failure.since, Happened);
            each(&mut failure.at, Happened);
        }
    }
}

impl Timed for AppState {
    fn times(&mut self, each: &mut dyn FnMut(&mut Time, Sort)) {
        self.drift.values_mut().for_each(|since| each(since, Happened));
        let Some(rollout) = &mut self.rollout else { return };
        rollout.since.iter_mut().for_each(|since| each(since, Happened));
        if let Phase::Applied { healthy_since: Some(since), .. } = &mut rollout.phase {
            each(since, Happened);
        }
    }
}

/// Moves every time of a record.
fn shift<T: Timed>(entry: &mut Entry<T>, by: i64) {
    Arc::make_mut(&mut entry.value).times(&mut |time, _| *time = time.shifted(by));
}

/// Moves a record so that nothing in it has happened after `now`.
fn settle<T: Timed>(entry: &mut Entry<T>, now: Time) {
    let mut newest = Time::default();
    let mut record = T::clone(&entry.value);
    record.times(&mut |time, sort| newest = if sort == Happened { newest.max(*time) } else { newest });
    if let Some(ahead) = newest.0.checked_sub(now.0).filter(|ahead| *ahead > 0) {
        shift(entry, i64::try_from(ahead).map_or(i64::MIN, |ahead| -ahead));
    }
}

impl View {
    /// The clock was set, by so many milliseconds: all that is known moves along with it.
    pub fn clock_set(&mut self, by: i64) {
        self.pause.iter_mut().for_each(|entry| shift(entry, by));
        self.governor.values_mut().for_each(|entry| shift(entry, by));
        self.assignments.records_mut().values_mut().for_each(|entry| shift(entry, by));
        self.nodes.values_mut().for_each(|entry| shift(entry, by));
        self.members.values_mut().for_each(|entry| shift(entry, by));
        self.service_index.values_mut().for_each(|entry| shift(entry, by));
        self.endpoints.records_mut().values_mut().flat_map(|all| all.values_mut()).for_each(|entry| shift(entry, by));
        self.group_status.values_mut().for_each(|entry| shift(entry, by));
        self.instances.records_mut().values_mut().for_each(|entry| shift(entry, by));
        self.template_status.values_mut().for_each(|entry| shift(entry, by));
        self.images.values_mut().for_each(|entry| shift(entry, by));
        self.backups.values_mut().for_each(|entry| shift(entry, by));
        self.app_states.values_mut().for_each(|entry| shift(entry, by));
        self.local.lease_ends.values_mut().chain([&mut self.local.started]).for_each(|at| *at = at.shifted(by));
        self.local.peers.by_name.values_mut().for_each(|peer| peer.since = peer.since.shifted(by));
    }

    /// A record has come from the store: what it tells of has happened by now, whatever the clock of who wrote it.
    pub fn arrived(&mut self, key: &Key, now: Time) {
        match key {
            Key::Pause => self.pause.iter_mut().for_each(|entry| settle(entry, now)),
            Key::Governor(group) => self.governor.get_mut(group).into_iter().for_each(|entry| settle(entry, now)),
            Key::Assignment(id) => {
                self.assignments.records_mut().get_mut(id).into_iter().for_each(|entry| settle(entry, now))
            }
            Key::Node(name) => self.nodes.get_mut(name).into_iter().for_each(|entry| settle(entry, now)),
            Key::Member(name) => self.members.get_mut(name).into_iter().for_each(|entry| settle(entry, now)),
            Key::Service(name) => self.service_index.get_mut(name).into_iter().for_each(|entry| settle(entry, now)),
            Key::Endpoint(service, id) => {
                let entry = self.endpoints.records_mut().get_mut(service).and_then(|all| all.get_mut(id));
                entry.into_iter().for_each(|entry| settle(entry, now));
            }
            Key::Group(name) => self.group_status.get_mut(name).into_iter().for_each(|entry| settle(entry, now)),
            Key::Instance(id) => {
                self.instances.records_mut().get_mut(id).into_iter().for_each(|entry| settle(entry, now))
            }
            Key::Template(name, node) => {
                let entry = self.template_status.get_mut(&(name.clone(), node.clone()));
                entry.into_iter().for_each(|entry| settle(entry, now));
            }
            Key::Images(node) => self.images.get_mut(node).into_iter().for_each(|entry| settle(entry, now)),
            Key::Backup(node) => self.backups.get_mut(node).into_iter().for_each(|entry| settle(entry, now)),
            Key::App(name) => self.app_states.get_mut(name).into_iter().for_each(|entry| settle(entry, now)),
            // The times of machines stay, because EC2's deadlines and bills follow the true time.
            // Nothing compares the times of other records with now. One that has such times gets a line here and above.
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::key::Record;
    use crate::{CauseId, Revision};

    fn paused(at: u64, until: u64) -> View {
        let mut view = View::default();
        let (at, until) = (Time(at), Some(Time(until)));
        let pause = desired::Pause { why: String::new(), until, cause: CauseId::new(at, 1), at };
        view.put(Record::Pause(pause), Revision(1));
        view
    }

    fn times(view: &View) -> (u64, Option<u64>) {
        let pause = view.pause.as_ref().expect("it is there");
        (pause.at.0, pause.until.map(|until| until.0))
    }

    /// Shows that what waits goes on waiting for as long as before, whichever way the clock is set, and that "never" stays.
    #[test]
    fn a_wait_moves_with_the_clock() {
        let mut view = paused(10_000, 12_000);
        view.clock_set(-9_000);
        assert_eq!(times(&view), (1_000, Some(3_000)));
        view.clock_set(3_600_000);
        assert_eq!(times(&view), (3_601_000, Some(3_603_000)));
        let mut view = paused(10_000, 0);
        view.clock_set(5);
        assert_eq!(times(&view), (10_005, Some(0)));
    }

    /// Shows that a record of a clock that is ahead counts as written now, with the length of its wait, and that others
    /// stay as they are.
    #[test]
    fn nothing_has_happened_in_the_future() {
        let mut view = paused(10_000, 12_000);
        view.arrived(&Key::Pause, Time(11_000));
        assert_eq!(times(&view), (10_000, Some(12_000)));
        view.arrived(&Key::Pause, Time(4_000));
        assert_eq!(times(&view), (4_000, Some(6_000)));
    }
}
