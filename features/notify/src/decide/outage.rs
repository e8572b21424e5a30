//! Outages: nothing of a group or a service serves, or an object has a critical problem. They are found by their state, because no event need lead to one.

use super::signal::Signal;
use regrow_model::primary::PrimaryState;
use regrow_model::spec::Topic;
use regrow_model::{Kind, Name, Ref, Time, View};
use regrow_plan::{Problem, span};
use regrow_scheduler::registry;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// An outage is reported after so long at the latest, unless it is the first start of a group.
const PATIENCE_MAX: Duration = Duration::from_secs(45);

/// Since when each object is down.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Outages(BTreeMap<Ref, Time>);

impl Outages {
    /// Notes what is down now, and reports what has been so for too long.
    pub(super) fn observe(&mut self, view: &View, problems: &[Problem], now: Time) -> Vec<Signal> {
        let before = std::mem::take(&mut self.0);
        let mut signals = Vec::new();
        if view.halt.is_some() {
            return signals;
        }
        let mut length_of = |object: &Ref| {
            let since = before.get(object).copied().unwrap_or(now);
            self.0.insert(object.clone(), since);
            now.since(since)
        };
        for (object, patience) in down(view) {
            let length = length_of(&object);
            if length >= patience {
                let text = describe(view, &object, length);
                signals.push(Signal::new(Topic::Failed, object, text, now));
            }
        }
        // A lost node has an incident of its own.
        let is_lost = |object: &Ref| object.kind == Kind::Node && view.is_unreachable(&object.name);
        for Problem { object, title, .. } in problems.iter().filter(|it| it.is_critical() && !is_lost(&it.object)) {
            if length_of(object) >= PATIENCE_MAX {
                // The reason is left out, because it can quote the output of a program.
                let text = format!("{title}: see `regrow explain {object}`");
                signals.push(Signal::new(Topic::Failed, object.clone(), text, now));
            }
        }
        signals
    }
}

/// The groups and services that are down, each with the time after which that is reported.
fn down(view: &View) -> impl Iterator<Item = (Ref, Duration)> {
    let groups = view.groups.iter().filter(|(name, group)| group.spec.size > 0 && is_group_down(view, name));
    let groups = groups.map(|(name, group)| {
        let has_run = view.group_status.get(name).is_some_and(|status| status.good.is_some());
        let start = group.spec.update.health_within.0;
        (Ref::new(Kind::Group, name), if has_run { start.min(PATIENCE_MAX) } else { start })
    });
    let services = view.registrations.services().filter_map(|service| Name::new(service).ok());
    let services = services.filter(|service| is_service_down(view, service));
    groups.chain(services.map(|service| (Ref::new(Kind::Service, &service), PATIENCE_MAX)))
}

fn is_group_down(view: &View, group: &Name) -> bool {
    !view.assignments_of(group).any(|(id, _)| view.is_healthy(id))
        || PrimaryState::problem_of_group(view, group).is_some()
}

fn describe(view: &View, object: &Ref, length: Duration) -> String {
    let length = span(length);
    match object.kind {
        Kind::Group if let Some(problem) = PrimaryState::problem_of_group(view, &object.name) => {
            format!("{object}, for {length}: {problem}")
        }
        Kind::Group => format!("{object} has had no healthy instance for {length}"),
        _ => format!("{object} has had no healthy endpoint for {length}"),
    }
}

/// Whether a service has registered endpoints, and none in rotation.
pub(super) fn is_service_down(view: &View, service: &Name) -> bool {
    registry::registered(view, service.as_str()).next().is_some() && registry::in_rotation(view, service) == 0
}
