//! Whether a rollout can go on. Only what the commit changed counts: a failure elsewhere is not its fault.

use super::deploy::Deploy;
use super::nodes::active_nodes;
use super::{commands, history};
use regrow_ec2_planner::machines::MachineGroupStatus;
use regrow_model::app::{App, Phase, Release, Rollout, Verdict};
use regrow_model::desired::Goal;
use regrow_model::observed::{EndpointState, Stage};
use regrow_model::plan::Rule;
use regrow_model::primary::{ELECTION_TIME, PrimaryState};
use regrow_model::spec::Check;
use regrow_model::{Definition, Digest, Kind, Name, Ref, Revision, Time, View, observed};
use regrow_proxy_planner as route;
use regrow_scheduler::canary::{self, CanaryStatus};
use regrow_scheduler::instance::status::instance;
use regrow_scheduler::lifecycle::slow_loop;
use regrow_scheduler::roster::Roster;
use regrow_scheduler::service::checks::has_checks;
use regrow_scheduler::{group, proxies};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// Crashes in a row after which a commit has failed, even if the instance was healthy in between.
pub(super) const CRASHES_MAX: u32 = 3;

/// How long a template may fail while groups still change: it may only lack their endpoints.
const TEMPLATE_GRACE: Duration = Duration::from_secs(30);

/// How long an instance may wait for a node or a port that the same commit sets free.
const PLACEMENT_GRACE: Duration = Duration::from_secs(20);

/// How long a group without checks is watched, in a deploy from a folder. A worker can take seconds to load and then fail.
pub(super) const UNCHECKED_WATCH: Duration = Duration::from_secs(10);

/// So much of a failed instance's output fits into a verdict.
const LAST_LINES_BYTES: usize = 1_100;

/// How long a node may report the files of the current release as lost after an upload has brought them again.
const REFETCH_GRACE: Duration = Duration::from_secs(45);

/// The state of a release's objects. The worst is the greatest.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "AppHealth")]
pub enum Health {
    /// All of them work.
    #[default]
    Healthy,
    /// One is not ready yet, for this reason.
    Waiting(String),
    /// One has failed, for this reason.
    Failed(String),
}

pub(super) fn of_rollout(deploy: Deploy<'_>, rollout: &Rollout, release: &Release, now: Time) -> Health {
    let view = deploy.view;
    let touched = match &rollout.phase {
        Phase::CheckingOut => {
            let earlier = commands::left_over(view, release).filter(|_| commands::are_due(deploy, rollout));
            let earlier = earlier.map(|command| Health::Waiting(format!("the last run of {command} is still ending")));
            let waited = now.since(rollout.since.unwrap_or(now));
            return worst(earlier.into_iter().chain([of_checkouts(deploy, &release.trees().collect(), waited)]));
        }
        // Nothing else may cut a migration short.
        Phase::Releasing { created }
            if commands::are_among(release, created) && commands::is_running(view, release) =>
        {
            release.commands.keys().cloned().collect()
        }
        Phase::Releasing { created } => created.clone(),
        Phase::Applied { .. } | Phase::RollingBack => deploy.touched(release),
    };
    let names = |kind| touched.iter().filter(move |object| object.kind == kind).map(|object| &object.name);
    if rollout.phase != Phase::RollingBack
        && !commands::is_running(view, release)
        && let Some(why) = names(Kind::Group).find_map(|group| late_checkout_error(deploy, release, group))
    {
        return Health::Failed(why);
    }
    let since = rollout.since.unwrap_or(now);
    // A group may have gone back by itself, from the same version with a secret that fails.
    let is_back = |name: &Name| {
        rollout.phase == Phase::RollingBack && group::standing(view, &Roster::of_group(view, name), name, now).settled
    };
    let groups = worst(names(Kind::Group).filter(|name| !is_back(name)).map(|name| of_group(view, name, since, now)));
    // The other groups wait for it.
    let mut canaries = names(Kind::Group).filter_map(|name| CanaryStatus::of(view, name, now));
    let open = canaries.find(|canary| canary.verdict.is_none() && canary.until.is_some());
    let groups = match groups {
        Health::Waiting(_) if let Some(it) = open => Health::Waiting(format!("group/{}: {}", it.group, it.summary)),
        Health::Waiting(_) if now.since(since) >= PLACEMENT_GRACE => {
            of_placement(deploy, &touched, now).unwrap_or(groups)
        }
        _ => groups,
    };
    let grace = if groups == Health::Healthy { Duration::ZERO } else { TEMPLATE_GRACE };
    let templates = names(Kind::Template).map(|name| of_template(view, name, grace, now));
    let is_narrowed = matches!(rollout.phase, Phase::Applied { .. }) && !deploy.narrowed_firewall(release).is_empty();
    let watched = release.objects.keys().filter(|object| is_narrowed && object.kind == Kind::Service);
    let services = names(Kind::Service).chain(watched.map(|object| &object.name));
    let services = services.map(|name| of_service(view, name, since, now));
    match (groups, worst(templates.chain(services).chain([of_routes(view, &names(Kind::Route).collect())]))) {
        // The others mostly wait for the groups.
        (groups @ Health::Waiting(_), Health::Waiting(_)) => groups,
        (groups, others) => groups.max(others),
    }
}

/// How long a release must stay healthy. A changed check of running instances needs the time to fail. So do all checks when
/// the firewall allows less, which it does only after the last old instance has stopped.
pub(super) fn watch_time(deploy: Deploy<'_>, release: &Release) -> Duration {
    let touched = deploy.touched(release);
    let is_narrowed = !deploy.narrowed_firewall(release).is_empty();
    let is_changed = |object| touched.contains(object) && deploy.current().objects.contains_key(object);
    let watched = release.objects.iter().filter(|(object, _)| is_narrowed || is_changed(*object));
    let checks = watched.flat_map(|(_, new)| match &new.definition {
        Definition::Service(service) => service.all_checks().collect(),
        _ => Vec::new(),
    });
    let times = checks.map(Check::time_to_fail);
    let is_unchecked = |object| match release.objects.get(object).map(|new| &new.definition) {
        Some(Definition::Group { spec, .. }) => {
            spec.size > 0 && spec.service.as_ref().is_none_or(|service| !has_checks(deploy.view, service))
        }
        _ => false,
    };
    let unchecked =
        (is_narrowed || !deploy.wanted.source.is_git() && touched.iter().any(is_unchecked)).then_some(UNCHECKED_WATCH);
    times.chain(unchecked).fold(deploy.wanted.healthy_for(), Duration::max).min(deploy.wanted.timeout())
}

/// Why a group has gone back by itself from the version that the newest release gave it. The other groups must follow.
pub(super) fn late_failure(deploy: Deploy<'_>) -> Option<String> {
    let App { view, state, .. } = *deploy;
    // An amendment of an app from git is not the head of its branch.
    let amendment = state.commits.last().filter(|commit| commit.info.amendment().is_some());
    let head = amendment
        .or(state.commit(state.head.as_ref()?))
        .filter(|head| head.verdict == Verdict::Deployed && state.paused.is_none())?;
    deploy.current().objects.keys().filter(|object| object.kind == Kind::Group).find_map(|object| {
        let status = view.group_status.get(&object.name).filter(|status| !status.bad.is_empty())?;
        let version = view.groups.get(&object.name).filter(|group| group.cause == head.cause)?.version();
        let bad = status.bad.iter().find(|bad| bad.version == version)?;
        let is_current = state.current.as_ref()?.commit == head.info.id;
        is_current.then(|| format!("{object}: {}", bad.reason))
    })
}

/// The end of the standard error of a failed instance, with a line break before each line.
pub(super) fn last_lines(view: &View, group: &Name, version: Digest) -> String {
    let instances = view.assignments_of(group).filter_map(|(id, _)| view.instances.get(id));
    let exit = instances.filter(|instance| instance.version == version).find_map(|instance| instance.exit.as_ref());
    let tail = exit.map_or("", |exit| &exit.tail);
    let start = tail.ceil_char_boundary(tail.len().saturating_sub(LAST_LINES_BYTES));
    tail[start..].lines().skip((start > 0).into()).flat_map(|line| ["\n", line]).collect()
}

pub(super) fn worst(all: impl Iterator<Item = Health>) -> Health {
    all.max().unwrap_or(Health::Healthy)
}

fn of_checkouts(deploy: Deploy<'_>, trees: &BTreeSet<Digest>, waited: Duration) -> Health {
    let may_return = |tree: Digest| {
        waited < REFETCH_GRACE && deploy.is_shipped(tree) && deploy.current().trees().any(|current| current == tree)
    };
    let of_tree = |node: &Name, tree: &Digest| match deploy.checkout(node) {
        Some(checkout) if checkout.trees.contains(tree) => Health::Healthy,
        checkout => match checkout.and_then(|checkout| checkout.errors.get(tree)) {
            Some(error) if may_return(*tree) => Health::Waiting(format!("node/{node}: {error}")),
            Some(error) => Health::Failed(format!(
                "node/{node}: {error}\nto deploy without this node, run `regrow node drain {node}`"
            )),
            None => Health::Waiting(format!("node/{node} does not have the files yet")),
        },
    };
    let needs_files = |node: &&Name| !deploy.view.is_worker(node) || deploy.is_needed_on(node);
    let of_node = |node: &Name| match worst(trees.iter().map(|tree| of_tree(node, tree))) {
        Health::Healthy if deploy.awaits_search_on(node) => {
            Health::Waiting(format!("node/{node} has not looked for the app's written files yet"))
        }
        health => health,
    };
    worst(active_nodes(deploy.view).filter(needs_files).map(of_node))
}

/// A worker without an instance of the app is asked for the new files only when it gets one, after the other nodes.
fn late_checkout_error(deploy: Deploy<'_>, release: &Release, group: &Name) -> Option<String> {
    let tree = release.get(&Ref::new(Kind::Group, group))?.files.as_ref()?.tree;
    if deploy.current().trees().any(|current| current == tree) {
        return None;
    }
    let nodes = deploy.view.assignments_of(group).map(|(_, assignment)| &assignment.node);
    nodes.filter(|node| deploy.view.is_worker(node)).find_map(|worker| {
        let error = deploy.checkout(worker)?.errors.get(&tree)?;
        Some(format!("node/{worker}: {error}"))
    })
}

pub(super) fn of_group(view: &View, name: &Name, since: Time, now: Time) -> Health {
    if let Some(status) = MachineGroupStatus::of(view, name, now).filter(|_| view.machine_groups.contains_key(name)) {
        return match (status.refused.is_some(), status.settled) {
            (true, _) => Health::Failed(format!("group/{name}: {}", status.summary())),
            (false, true) => Health::Healthy,
            (false, false) => Health::Waiting(format!("group/{name}: {}", status.summary())),
        };
    }
    // A removed group cannot fail. Its instances stop when their load balancers allow it.
    let Some(wanted) = view.groups.get(name) else { return Health::Healthy };
    let object = Ref::new(Kind::Group, name);
    let version = wanted.version();
    if let Some(bad) =
        view.group_status.get(name).and_then(|status| status.bad.iter().find(|bad| bad.version == version))
    {
        let secret = new_secret(view, name).unwrap_or_default();
        let lines = last_lines(view, name, version);
        return Health::Failed(format!("{object}: {}{secret}{lines}", bad.reason));
    }
    let mut restarted =
        view.assignments_of(name).filter(|(_, assigned)| assigned.version == version && assigned.at >= since);
    if let Some((id, looping)) = restarted.find(|(_, assigned)| slow_loop::is_looping(view, name, assigned)) {
        let lines = last_lines(view, name, version);
        return Health::Failed(format!("{object}: {id} exited {} times in a row{lines}", looping.crashes));
    }
    let is_settled = group::standing(view, &Roster::of_group(view, name), name, now).settled;
    if is_settled || group::awaited_replica(view, name).is_some() {
        return Health::Healthy;
    }
    if wanted.spec.once {
        return Health::Waiting(format!("{object} has not finished; see `regrow logs {name}`"));
    }
    let new =
        || view.assignments_of(name).filter(|(_, assigned)| assigned.version == version && assigned.goal == Goal::Run);
    let Some((id, assignment)) =
        new().filter(|(id, _)| !view.is_healthy(id)).max_by_key(|(_, assigned)| assigned.crashes)
    else {
        if let Some(problem) = PrimaryState::problem_of_group(view, name).filter(|_| new().next().is_some()) {
            return Health::Waiting(format!("{object}: {problem}"));
        }
        if canary::is_pending(view, name) {
            return Health::Waiting(format!("{object}: the canary has not started; see `regrow explain {object}`"));
        }
        return Health::Waiting(format!(
            "{object}: {} of {} instances are up to date",
            new().filter(|(_, assigned)| assigned.canary.is_none()).count(),
            wanted.spec.size
        ));
    };
    let status = instance(view, id, assignment, now);
    let reason = status.reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    match assignment.crashes >= CRASHES_MAX && assignment.at >= since {
        true => Health::Failed(format!(
            "{object}: {id} exited {} times in a row{reason}{}{}",
            assignment.crashes,
            new_secret(view, name).unwrap_or_default(),
            last_lines(view, name, version)
        )),
        false => Health::Waiting(format!("{object}: {id} is {}{reason}", status.state)),
    }
}

/// A commit may fail only because it comes with a value that has never worked.
pub(super) fn new_secret(view: &View, group: &Name) -> Option<String> {
    let wanted = &view.groups.get(group)?.secrets;
    let good = &view.group_status.get(group)?.good.as_ref()?.group.secrets;
    let (name, _) = wanted.iter().find(|(name, version)| good.get(*name).is_some_and(|good| good != *version))?;
    Some(format!("; the new value of the secret `{name}` may be the cause"))
}

/// An instance that fits on no node waits for one, unless another commit is queued: that may be the fix.
fn of_placement(deploy: Deploy<'_>, touched: &BTreeSet<Ref>, now: Time) -> Option<Health> {
    let group_of = |object: &Ref| object.instance_id().map_or(object.clone(), |id| Ref::new(Kind::Group, &id.group));
    let mut held = group::plan(deploy.view, now).held.into_iter();
    let held = held.find(|held| held.rule == Rule::Placement && touched.contains(&group_of(&held.object)))?;
    let why = format!("{}: {}", held.object, held.why);
    let makes_room = deploy.view.assignments.values().any(|assigned| assigned.goal != Goal::Run);
    let gives_way = !makes_room && history::queued(deploy.state).next().is_some();
    Some(if gives_way { Health::Failed(why) } else { Health::Waiting(why) })
}

/// A wrong check takes all endpoints out of rotation at once, so the first one that fails it ends the rollout.
fn of_service(view: &View, name: &Name, since: Time, now: Time) -> Health {
    // Checks can fail for a moment during a switchover.
    let has_roles = PrimaryState::of(view, name).is_some();
    let verdict = |began: Time, why: String| {
        let text = format!("service/{name}: {why}");
        if has_roles && now.since(began.max(since)) < ELECTION_TIME {
            Health::Waiting(text)
        } else {
            Health::Failed(text)
        }
    };
    let endpoints = view.endpoints.get(name).into_iter().flatten();
    let failing = endpoints.filter(|(_, endpoint)| endpoint.state == EndpointState::Failing && endpoint.since >= since);
    let failures = failing.filter_map(|(id, endpoint)| {
        let (label, check) = endpoint.checks.iter().find(|(_, check)| !check.passing)?;
        Some(verdict(endpoint.since, format!("{id} fails its check {label}: {}", check.output)))
    });
    worst(failures.chain(lost_primary(view, name).map(|(began, problem)| verdict(began, problem.to_string()))))
}

/// Since when and why a service has no primary, as after a wrong change of its check. A new version is judged by its group.
fn lost_primary<'a>(view: &'a View, service: &Name) -> Option<(Time, PrimaryState<'a>)> {
    let group = &view.endpoints.get(service)?.keys().next()?.group;
    let status = view.group_status.get(group).filter(|status| status.good.is_some() && status.rollout.is_none())?;
    status.without_primary_since.zip(PrimaryState::problem_of_group(view, group))
}

/// Certificates do not count: they depend on DNS and on an authority, not on the commit.
fn of_routes(view: &View, names: &BTreeSet<&Name>) -> Health {
    if names.is_empty() {
        return Health::Healthy;
    }
    let version = Some(route::version(view));
    worst(active_nodes(view).filter(|node| proxies::runs_proxy(view, node)).map(|node| {
        let Some(proxy) = view.proxies.get(node).filter(|proxy| proxy.version == version) else {
            return Health::Waiting(format!("the proxy on {node} has not loaded the routes yet"));
        };
        let refused = proxy.refused.iter().find(|(name, _)| names.contains(name));
        refused.map_or(Health::Healthy, |(name, why)| Health::Failed(format!("route/{name} on {node}: {why}")))
    }))
}

pub(super) fn of_template(view: &View, name: &Name, grace: Duration, now: Time) -> Health {
    let Some(template) = view.templates.get(name) else { return Health::Healthy };
    worst(active_nodes(view).map(|node| {
        let status = view.template_status.get(&(name.clone(), node.clone()));
        let problem = status
            .and_then(|status| status.problem.as_ref())
            .filter(|problem| problem.inputs.template == template.revision);
        let text = |reason: &str| format!("template/{name} on {node}: {reason}");
        match problem {
            Some(it) if it.stage != Stage::Guard && it.since.after(grace) <= now => Health::Failed(text(&it.reason)),
            Some(problem) => Health::Waiting(text(&problem.reason)),
            None if status.is_some_and(|status| has_loaded(status, template.revision)) => Health::Healthy,
            None => Health::Waiting(text("it is not loaded yet")),
        }
    }))
}

/// Endpoints that have changed since do not count: in a large cluster some always have.
fn has_loaded(status: &observed::Template, template: Revision) -> bool {
    status.loaded.as_ref().is_some_and(|loaded| loaded.inputs.template == template)
}
