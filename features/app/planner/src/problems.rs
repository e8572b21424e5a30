//! The problems of apps: their newest release, their branch, and their sites.

use crate::{Deploy, Progress};
use regrow_model::{Kind, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind};

/// The problems of all apps. Those of a preview are never critical, because a broken branch is no fault of the cluster.
pub fn problems(view: &View, now: Time) -> Vec<Problem> {
    let mut problems = Vec::new();
    for deploy in Deploy::all(view) {
        problems.extend(of_release(deploy, now));
        problems.extend(of_sites(deploy));
    }
    problems
}

fn of_release(deploy: Deploy<'_>, now: Time) -> Option<Problem> {
    let failure = match deploy.progress() {
        Progress::Failed if deploy.wanted.source.is_git() => "cannot run its newest commit",
        Progress::Failed => "cannot run its newest release",
        Progress::Unreachable => "cannot fetch its branch",
        Progress::Deploying | Progress::Paused | Progress::Drifted | Progress::Current => return None,
    };
    let title = format!("Deploy {} {failure}", deploy.shown_name());
    let reason = deploy.status(now).notes.into_iter().next().unwrap_or_default();
    Some(Problem::warning(ProblemKind::App, deploy.object(), title, reason).critical_if(deploy.has_never_worked()))
}

fn of_sites(deploy: Deploy<'_>) -> Vec<Problem> {
    let view = deploy.view;
    // Without a healthy instance the group has the problem, or it has the size 0.
    let has_endpoints = |service| view.healthy(service).next().is_some();
    let serves = |name| {
        let route = view.routes.get(name).map(|route| &route.spec);
        route.is_some_and(|route| route.maintenance.is_none() && route.service.as_ref().is_some_and(has_endpoints))
    };
    let failing = deploy.state.failing_sites.iter().filter(|(route, _)| serves(*route));
    let problems = failing.map(|(route, reason)| {
        let title = format!("The site of route {route} does not work");
        let problem = Problem::warning(ProblemKind::Site, Ref::new(Kind::Route, route), title, reason);
        problem.critical_if(deploy.wanted.preview_of.is_none())
    });
    problems.collect()
}
