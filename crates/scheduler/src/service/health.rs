//! What the results of checks make of endpoints.

use super::target::checkable;
use super::{endpoint, role};
use regrow_model::event::{Draft, EventKind};
use regrow_model::limits::truncated_output;
use regrow_model::observed::{CheckStatus, Endpoint, EndpointState, Role};
use regrow_model::spec::Check;
use regrow_model::{CauseId, InstanceId, Name, Recorded, Ref, Time, View};
use std::collections::BTreeMap;

/// Counters that may be gone are looked for when there are this many, and then at each doubling.
const FORGET_FROM: usize = 64;

/// One result of one check: the fields of [`regrow_model::Observation::Checked`].
#[derive(Clone, Copy, Debug)]
pub struct Checked<'a> {
    /// The service.
    pub service: &'a Name,
    /// The slot.
    pub instance: &'a InstanceId,
    /// The life.
    pub incarnation: u64,
    /// The check's label.
    pub check: &'a str,
    /// Whether it passed.
    pub passing: bool,
    /// What it said.
    pub output: &'a str,
}

/// The counters of rise and fall, for the checks of one node.
///
/// Bound: an entry for each checked endpoint of the view and each of its checks; entries of lives that are gone are
/// forgotten when the number has doubled.
#[derive(Clone, Debug, Default)]
pub struct Health {
    lives: BTreeMap<(Name, InstanceId), Life>,
    forget_at: usize,
}

/// The counters of one endpoint in one life.
#[derive(Clone, Debug, Default)]
struct Life {
    incarnation: u64,
    streaks: BTreeMap<String, Streak>,
}

/// Equal results in a row.
#[derive(Clone, Copy, Debug, Default)]
struct Streak {
    passing: bool,
    length: u32,
    /// The length at which its reason was last replaced.
    replaced_at: u32,
}

impl Health {
    /// Counts one result, and gives back what it changes: usually nothing.
    ///
    /// `new_cause`: the chain that begins here when a healthy endpoint begins to fail. Becoming healthy belongs to
    /// the chain that the endpoint is in.
    pub fn checked(
        &mut self,
        view: &View,
        node: &Name,
        result: &Checked<'_>,
        now: Time,
        new_cause: &CauseId,
    ) -> Recorded {
        let key = (result.service.clone(), result.instance.clone());
        let endpoint = view.endpoints.get(result.service).and_then(|all| all.get(result.instance));
        let current = endpoint
            .filter(|endpoint| endpoint.incarnation == result.incarnation)
            .filter(|endpoint| checkable(view, node, result.instance, endpoint).is_some());
        let Some(service) = view.services.get(result.service).map(|service| &service.spec) else {
            return Recorded::default();
        };
        let checks = &service.checks;
        let check = service.all_checks().find(|check| !check.is_process() && check.label() == result.check);
        let (Some(current), Some(check)) = (current, check) else { return Recorded::default() };
        let streak = self.count(view, key, result);
        let known = current.checks.get(result.check).map(|status| status.passing);
        let enough = streak.length >= if result.passing { check.rise } else { check.fall }.max(1);
        if service.primary.as_deref() == Some(check) {
            // A program that is still starting fails this check too.
            if !enough || !result.passing && current.role.is_none() && current.state == EndpointState::Starting {
                return Recorded::default();
            }
            let role = if result.passing { Role::Primary } else { Role::Replica };
            let cause = role::cause(view, result.service, current).unwrap_or(new_cause);
            return role::observed(result.service, current, role, result.output, cause, now);
        }
        let turned = enough && known != Some(result.passing);
        let mut next = Endpoint::clone(current);
        next.role.take_if(|_| service.primary.is_none());
        if turned {
            let status = CheckStatus { passing: result.passing, output: truncated_output(result.output), since: now };
            next.checks.insert(result.check.to_owned(), status);
        }
        // The first reason is often only that the program was still starting. Later ones are recorded ever more rarely.
        let is_due = enough && !result.passing && streak.length / 2 >= streak.replaced_at;
        let mut has_new_reason = false;
        if is_due && let Some(status) = next.checks.get_mut(result.check) {
            let reason = truncated_output(result.output);
            has_new_reason = status.output != reason;
            status.output = reason;
        }
        if has_new_reason {
            streak.replaced_at = streak.length;
        }
        next.checks.retain(|label, _| checks.iter().any(|check| check.label() == *label));
        next.state = state(current.state, &next.checks, checks);
        let life = view.instances.get(result.instance).filter(|life| life.incarnation == result.incarnation);
        if life.is_some_and(|life| life.is_booting()) && current.state == EndpointState::Starting {
            next.state = EndpointState::Starting;
        }
        if !turned && !has_new_reason && next.state == current.state && next.role == current.role {
            return Recorded::default();
        }
        let mut recorded = Recorded::default();
        if next.state != current.state {
            next.since = now;
            let (kind, message) = match next.state {
                EndpointState::Passing => (EventKind::Passing, passed(current, now)),
                _ => (EventKind::Failing, failed(result, streak.length)),
            };
            if next.state == EndpointState::Failing {
                next.cause = new_cause.clone();
            }
            let mut event = Draft::new(kind, Ref::instance(result.instance), message, &next.cause);
            let more = next.state == EndpointState::Failing && result.output.trim().lines().count() > 1;
            event.detail = more.then(|| truncated_output(result.output));
            recorded.events.push(event);
        }
        endpoint::put(&mut recorded.changes, result.service, result.instance, next, now);
        recorded
    }

    /// Adds one result to its streak.
    fn count(&mut self, view: &View, key: (Name, InstanceId), result: &Checked<'_>) -> &mut Streak {
        if !self.lives.contains_key(&key) && self.lives.len() >= self.forget_at.max(FORGET_FROM) {
            self.lives.retain(|(service, id), life| {
                let endpoint = view.endpoints.get(service).and_then(|all| all.get(id));
                endpoint.is_some_and(|endpoint| endpoint.incarnation == life.incarnation)
            });
            self.forget_at = self.lives.len() * 2;
        }
        let life = self.lives.entry(key).or_default();
        if life.incarnation != result.incarnation {
            *life = Life { incarnation: result.incarnation, streaks: BTreeMap::new() };
        }
        let streak = life.streaks.entry(result.check.to_owned()).or_default();
        if streak.passing != result.passing {
            *streak = Streak { passing: result.passing, ..Streak::default() };
        }
        streak.length = streak.length.saturating_add(1);
        streak
    }
}

/// What its checks make of an endpoint. One that has not yet said anything keeps an endpoint from its first entry into
/// the pool, and throws none out: it may have been added to a running service.
fn state(before: EndpointState, known: &BTreeMap<String, CheckStatus>, checks: &[Check]) -> EndpointState {
    let starting = before == EndpointState::Starting;
    let passes = |check: &Check| known.get(&check.label()).map_or(!starting, |status| status.passing);
    match checks.iter().filter(|check| !check.is_process()).all(passes) {
        true => EndpointState::Passing,
        false if starting => EndpointState::Starting,
        false => EndpointState::Failing,
    }
}

/// How it became healthy, for people.
fn passed(before: &Endpoint, now: Time) -> String {
    let took = regrow_plan::span(now.since(before.since));
    match before.state {
        EndpointState::Starting => format!("healthy {took} after the start"),
        _ => format!("healthy again after {took}"),
    }
}

/// How it failed, for people: the first line of what the check said is the reason.
fn failed(result: &Checked<'_>, times: u32) -> String {
    let reason = result.output.lines().next().unwrap_or_default().trim();
    let times = if times == 1 { "failed".to_owned() } else { format!("failed {times} times in a row") };
    if reason.is_empty() { format!("{} {times}", result.check) } else { format!("{} {times}: {reason}", result.check) }
}

#[cfg(test)]
mod tests {
    use super::{Checked, FORGET_FROM, Health};
    use crate::world::{Fate, World, id, name};
    use regrow_model::{CauseId, Time};
    use serde_json::json;

    /// Shows that a long run of one reason does not delay the next, and that changing reasons cause few writes.
    #[test]
    fn a_new_reason_is_recorded_at_once_but_ever_more_rarely() {
        let mut world = World::web(json!({"size": 1}));
        while world.round(|_| Fate::Done).1 {}
        let service = name("web");
        let instance = id("web-0");
        let incarnation = world.view.assignments[&instance].incarnation;
        let check = world.view.services[&service].spec.checks[0].label();
        let mut health = Health::default();
        let mut is_recorded = |output: &str| {
            let result =
                Checked { service: &service, instance: &instance, incarnation, check: &check, passing: false, output };
            let recorded = health.checked(&world.view, &name("n1"), &result, world.now, &CauseId::new(Time(1), 1));
            let is_recorded = !recorded.changes.is_empty();
            world.commit(recorded);
            is_recorded
        };
        assert_eq!((0..17).filter(|_| is_recorded("refused")).count(), 1);
        assert!(is_recorded("status 500"));
        assert_eq!((0..100).filter(|number| is_recorded(&format!("took {number} ms"))).count(), 2);
    }

    /// Shows that the counters of lives that are gone do not pile up.
    #[test]
    fn lives_that_are_gone_are_forgotten() {
        let mut world = World::web(json!({"size": 1}));
        let mut health = Health::default();
        let mut most = 0;
        for slot in 0..1_000 {
            let other = id(&format!("web-{slot}"));
            health.lives.insert((name("gone"), other), Default::default());
            while world.round(|_| Fate::Done).1 {}
            let life = world.view.assignments[&id("web-0")].incarnation;
            let (service, instance) = (name("web"), id("web-0"));
            let (check, output) = ("http /", "");
            let result =
                Checked { service: &service, instance: &instance, incarnation: life, check, passing: true, output };
            health.lives.remove(&(name("web"), id("web-0")));
            health.checked(&world.view, &name("n1"), &result, world.now, &CauseId::new(Time(1), 1));
            most = most.max(health.lives.len());
        }
        assert!(most <= FORGET_FROM + 1, "{most}");
    }
}
