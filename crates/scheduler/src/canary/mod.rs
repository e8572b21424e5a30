//! Canaries: one more instance runs a group's new version with a share of the requests, before any other is replaced.
//!
//! Flow: the group planner starts that instance, and keeps all others at the good version. The leader reads the proxies'
//! counters, and adds them to the group's record (`request`). `judge` compares the two versions. After a pass the usual
//! rollout begins; a failure makes the version bad.
//!
//! Guarantees: the instance has its share from its assignment on, and until it is stopped. The other groups of the same
//! release wait for the verdict. A way back has no canary.
//!
//! Caveats: only routes keep the share. Templates and DNS list a canary like any other endpoint.

mod judge;
mod request;
mod status;

pub use request::{CanaryError, Request};
pub use status::CanaryStatus;

use regrow_model::app::App;
use regrow_model::canary::{Canary, Verdict};
use regrow_model::{Kind, Name, Ref, Time, View, desired};
use std::collections::BTreeMap;

/// The next state of a canary's record.
#[derive(Default)]
pub(crate) struct CanaryStep {
    pub(crate) canary: Option<Canary>,
    /// The message of an event.
    pub(crate) news: Option<String>,
    pub(crate) recheck_at: Option<Time>,
}

/// Whether only a canary may run the newest version of a group, because that has no pass yet.
pub fn is_pending(view: &View, name: &Name) -> bool {
    stage(view, name) == Stage::Pending
}

/// For each group of a release that is being rolled out, another one whose canary has not passed.
pub fn awaited(view: &View) -> BTreeMap<Name, Name> {
    let mut all = BTreeMap::new();
    for groups in App::all(view).map(App::changing_groups) {
        let open: Vec<&Name> = groups.iter().filter(|name| stage(view, name) != Stage::Over).collect();
        let other = |name: &Name| open.iter().find(|other| **other != name).map(|other| (*other).clone());
        all.extend(groups.iter().filter_map(|name| Some((name.clone(), other(name)?))));
    }
    all
}

/// The canaries that serve and have no verdict, each with its group, if a route leads to that.
pub fn watched(view: &View) -> impl Iterator<Item = (&Name, &Canary)> {
    view.group_status.iter().filter_map(|(name, status)| {
        let canary = status.canary.as_ref().filter(|it| it.since.is_some() && it.verdict.is_none())?;
        let service = view.groups.get(name)?.spec.service.as_ref()?;
        is_routed(view, service).then_some((name, canary))
    })
}

/// Takes a group's canary one step on. `is_serving`: its instance is in rotation.
pub(crate) fn step(view: &View, name: &Name, wanted: &desired::Group, is_serving: bool, now: Time) -> CanaryStep {
    let known = record(view, name, wanted).cloned();
    let Some(settings) = wanted.spec.update.canary.filter(|_| is_due(view, name, wanted)) else {
        let has_ended = |it: &Canary| matches!(it.verdict, Some(Verdict::Passed(_) | Verdict::Skipped(_)));
        return CanaryStep { canary: known.filter(has_ended), ..CanaryStep::default() };
    };
    let is_new = known.is_none();
    let (mut canary, mut step) = (known.unwrap_or_else(|| Canary::of(wanted.version())), CanaryStep::default());
    match (&canary.verdict, canary.since) {
        (Some(_), _) => {}
        (None, _) if let Some(why) = why_skipped(view, name, wanted, is_new) => {
            canary.verdict = Some(Verdict::Skipped(why.to_owned()));
            step.news = canary.verdict.as_ref().map(Verdict::to_string);
        }
        (None, None) if is_serving => {
            canary.since = Some(now);
            step.news =
                Some(format!("the canary gets up to {} of the requests for {}", settings.share, settings.length));
        }
        (None, None) => {}
        (None, Some(since)) => {
            let end = since.after(settings.length.0);
            // Without a last reading, a proxy that cannot be asked would look like one without requests.
            let is_counted = wanted.spec.service.as_ref().is_some_and(|service| is_routed(view, service));
            let is_over = is_serving && if is_counted { canary.read_at >= Some(end) } else { now >= end };
            canary.verdict = judge::verdict(&canary.figures, is_over);
            step.news = canary.verdict.as_ref().filter(|it| matches!(it, Verdict::Passed(_))).map(Verdict::to_string);
            step.recheck_at = Some(end).filter(|end| *end > now);
        }
    }
    CanaryStep { canary: Some(canary), ..step }
}

#[derive(PartialEq)]
enum Stage {
    Pending,
    /// The version is bad, by its canary or otherwise.
    Failed,
    /// It has passed, or there is none.
    Over,
}

fn stage(view: &View, name: &Name) -> Stage {
    let Some(wanted) = view.groups.get(name).filter(|it| it.spec.update.canary.is_some()) else { return Stage::Over };
    if is_bad(view, name, wanted) {
        return Stage::Failed;
    }
    if !is_due(view, name, wanted) {
        return Stage::Over;
    }
    match record(view, name, wanted).map(|canary| &canary.verdict) {
        None if why_skipped(view, name, wanted, true).is_some() => Stage::Over,
        None | Some(None | Some(Verdict::Failed(_))) => Stage::Pending,
        Some(Some(Verdict::Passed(_) | Verdict::Skipped(_))) => Stage::Over,
    }
}

fn record<'a>(view: &'a View, name: &Name, wanted: &desired::Group) -> Option<&'a Canary> {
    view.group_status.get(name)?.canary.as_ref().filter(|canary| canary.version == wanted.version())
}

/// Whether the wanted version is to take the place of a good one.
fn is_due(view: &View, name: &Name, wanted: &desired::Group) -> bool {
    let good = view.group_status.get(name).and_then(|status| status.good.as_ref());
    good.is_some_and(|good| good.version != wanted.version()) && !is_bad(view, name, wanted)
}

fn is_bad(view: &View, name: &Name, wanted: &desired::Group) -> bool {
    let version = wanted.version();
    view.group_status.get(name).is_some_and(|status| status.bad.iter().any(|bad| bad.version == version))
}

fn why_skipped(view: &View, name: &Name, wanted: &desired::Group, is_new: bool) -> Option<&'static str> {
    if wanted.spec.size == 0 {
        return Some("the group has no instances");
    }
    let good = view.group_status.get(name)?.good.as_ref().filter(|_| is_new)?;
    let object = Ref::new(Kind::Group, name);
    if App::owning(view, &object).is_some_and(App::is_going_back) {
        return Some("the deploy goes back");
    }
    let serves = view.assignments_of(name).any(|(id, it)| it.version == good.version && view.is_healthy(id));
    let is_comparable = serves && good.group.spec.service == wanted.spec.service;
    (!is_comparable).then_some("no instance of the old version serves the same requests")
}

fn is_routed(view: &View, service: &Name) -> bool {
    view.routes.values().any(|route| route.spec.service.as_ref() == Some(service))
}
