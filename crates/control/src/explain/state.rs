//! What the records say of an object.

use super::cloud;
use super::text::ago;
use crate::backup;
use crate::status::RegisteredStatus;
use regrow_app_planner::Deploy;
use regrow_backup_planner as data_backup;
use regrow_model::app::owner;
use regrow_model::desired::{Goal, NodeGoal};
use regrow_model::observed::{EndpointState, Phase};
use regrow_model::primary::PrimaryState;
use regrow_model::registry::Health;
use regrow_model::{CauseId, InstanceId, Kind, Name, Ref, Standing, Time, View, desired, observed};
use regrow_scheduler::exit::ending;
use regrow_scheduler::image;
use regrow_scheduler::member::{OTHER_STORE, on_other_store};
use regrow_scheduler::roster::{Member, Roster};

/// What is known of an object.
pub(super) struct State {
    pub(super) summary: String,
    pub(super) lines: Vec<String>,
    /// Objects that it consists of or stands for: their events and what is held of them concern it.
    pub(super) parts: Vec<Ref>,
    /// The chain that it is in.
    pub(super) cause: Option<CauseId>,
}

pub(super) fn of(view: &View, object: &Ref, now: Time) -> State {
    let plain = |(summary, lines)| State { summary, lines, parts: Vec::new(), cause: None };
    let mut state = match object.kind {
        Kind::Instance => object.instance_id().and_then(|id| instance(view, &id, now)),
        Kind::Group => cloud::machines(view, &object.name, now).map(plain).or_else(|| group(view, &object.name, now)),
        Kind::Pool => cloud::pool(view, &object.name).map(plain),
        Kind::Route => super::route::of(view, &object.name, now).map(plain),
        Kind::Service => service(view, &object.name, now),
        Kind::Template => template(view, &object.name, now),
        Kind::Node => node(view, &object.name, now),
        Kind::Cluster => cluster(view, now),
        Kind::Job => job(view, &object.name),
        Kind::Schedule => schedule(view, &object.name, now),
        Kind::Image => image(view, object, now),
        Kind::Secret => secret(view, &object.name, now),
        // It has no record: the kind exists for permissions.
        Kind::Cache => None,
        Kind::Deploy => Deploy::of(view, &object.name).ok().map(|found| deploy(found, now)),
    };
    if let Some((state, owner)) = state.as_mut().zip(owner(view, object).and_then(|name| Deploy::of(view, name).ok())) {
        state.lines.push(format!("comes from deploy/{}: {}", owner.name, owner.status(now).position()));
    }
    state.unwrap_or_else(|| plain(("is not there".to_owned(), Vec::new())))
}

fn deploy(deploy: Deploy<'_>, now: Time) -> State {
    let (status, wanted) = (deploy.status(now), deploy.wanted);
    let summary = format!("{}: {}", status.state.as_str(), status.position());
    let mut lines = status.notes;
    let source = match wanted.git() {
        Some(git) if git.build => format!("fetches and builds {} every {}", git.git, git.interval),
        Some(git) => format!("fetches {} every {}", git.git, git.interval),
        None => "comes from a folder".to_owned(),
    };
    lines.push(format!("{source}; its files are in {}", wanted.folder));
    let newest = deploy.history().rev().take(5);
    lines.extend(newest.map(|commit| format!("{} \"{}\" {}", commit.info.id, commit.info.subject, commit.summary())));
    State { summary, lines, parts: Vec::new(), cause: deploy.state.rollout.as_ref().map(|it| it.cause.clone()) }
}

fn secret(view: &View, name: &Name, now: Time) -> Option<State> {
    let secret = view.secrets.get(name)?;
    let users = regrow_scheduler::secret::users(view).remove(name).into_iter().flatten();
    let summary = format!("version {}, set {} ago", secret.newest(), ago(secret.at, now));
    let lines =
        users.map(|user| format!("used by {user}")).chain([format!("versions kept: {}", secret.versions.len())]);
    Some(State { summary, lines: lines.collect(), parts: Vec::new(), cause: None })
}

fn job(view: &View, name: &Name) -> Option<State> {
    let job = view.jobs.get(name)?;
    let schedules = view.schedules.iter().filter(|(_, schedule)| schedule.spec.job == *name);
    let parts: Vec<Ref> = schedules.map(|(name, _)| Ref::new(Kind::Schedule, name)).collect();
    let lines = parts.iter().map(|schedule| format!("started by {schedule}")).collect();
    let summary = format!("defined in the spec; `regrow job runs {name}` lists its runs");
    Some(State { summary, lines, parts, cause: Some(job.cause.clone()) })
}

fn schedule(view: &View, name: &Name, now: Time) -> Option<State> {
    let schedule = view.schedules.get(name)?;
    let job = Ref::new(Kind::Job, &schedule.spec.job);
    let summary = match crate::job::schedule::next_after(&schedule.spec, now) {
        _ if schedule.spec.paused => format!("paused: does not start {job}"),
        Some(next) => format!("starts {job} again in {}", ago(now, next)),
        None => format!("never starts {job} again"),
    };
    Some(State { summary, lines: Vec::new(), parts: vec![job], cause: Some(schedule.cause.clone()) })
}

fn image(view: &View, object: &Ref, now: Time) -> Option<State> {
    let (mut there, mut lines, mut parts) = (0, Vec::new(), Vec::new());
    for (node, known) in &view.images {
        for (_, image) in known.images.iter().filter(|(name, _)| Ref::image(name) == *object) {
            there += usize::from(image.failure.is_none());
            let since = ago(image.since, now);
            lines.push(match &image.failure {
                None => format!("on node {node} for {since}"),
                Some(failure) => {
                    format!("not on node {node}, tried {} times in {since}: {}", failure.count, failure.error)
                }
            });
        }
    }
    let groups =
        view.groups.iter().filter(|(_, group)| group.image().is_some_and(|image| Ref::image(image) == *object));
    for (name, group) in groups {
        lines.push(format!("group {name} has it as {}", group.spec.image.as_deref().unwrap_or_default()));
        parts.push(Ref::new(Kind::Group, name));
    }
    (!lines.is_empty()).then(|| State { summary: format!("on {there} nodes"), lines, parts, cause: None })
}

fn instance(view: &View, id: &InstanceId, now: Time) -> Option<State> {
    let roster = Roster::of(view);
    let member = roster.members(&id.group).iter().find(|member| member.id == id);
    let Some(member) = member else {
        let seen = view.instances.get(id)?;
        let summary = match roster.parked.iter().any(|member| member.id == id) {
            true => format!(
                "waits for its node {}, which has failed; it counts again if that is back within a day",
                seen.node
            ),
            false => format!("is not scheduled any more and {}", phase(seen, now)),
        };
        return Some(State { summary, lines: Vec::new(), parts: Vec::new(), cause: Some(seen.cause.clone()) });
    };
    let assignment = member.assignment;
    let goal = match assignment.goal {
        Goal::Run => "scheduled",
        Goal::Drain => "draining",
        Goal::Stop => "stopping",
    };
    let mut lines = vec![
        format!(
            "{goal} on {}, incarnation {}, for {}",
            assignment.node,
            assignment.incarnation,
            ago(assignment.at, now)
        ),
        format!("address {}:{}, version {}", assignment.address, assignment.port, assignment.version.short()),
    ];
    if assignment.crashes > 1 {
        lines.push(format!("exited {} times in a row", assignment.crashes));
    }
    lines.extend(member.life().is_none().then(|| image::awaited(view, assignment)).flatten());
    if assignment.not_before > now {
        lines.push(format!("next start in {}", ago(now, assignment.not_before)));
    }
    lines.extend(member.instance.map(|seen| format!("incarnation {} {}", seen.incarnation, phase(seen, now))));
    if let Some(gone) = view.members.get(&assignment.node).filter(|node| node.standing != Standing::Alive) {
        let (state, since) = (gone.standing.as_str(), ago(gone.since, now));
        lines.push(format!("its node {} has {state} {since} ago: {}", assignment.node, gone.why));
    }
    for (_, service, endpoint) in roster.endpoints_of(id) {
        lines.push(format!("in service {service}: {} for {}", endpoint_state(endpoint), ago(endpoint.since, now)));
        lines.extend(PrimaryState::of(view, service).map(|primary| primary.to_string()));
        for (label, status) in &endpoint.checks {
            let passing = if status.passing { "passes" } else { "fails" };
            let said = status.output.lines().next().map(|line| format!(": {line}")).unwrap_or_default();
            lines.push(format!("check {label} {passing} for {}{said}", ago(status.since, now)));
        }
    }
    let seen = member.instance.map(|seen| &seen.cause);
    let endpoint = member.endpoint.map(|(_, endpoint)| &endpoint.cause);
    let cause = endpoint.or(seen).filter(|_| !member.is_healthy()).unwrap_or(&assignment.cause);
    let group = Ref::new(Kind::Group, &id.group);
    Some(State { summary: standing(member, now), lines, parts: vec![group], cause: Some(cause.clone()) })
}

/// How an instance stands, in one clause.
fn standing(member: &Member<'_>, now: Time) -> String {
    if let Some(since) = member.healthy_since() {
        let leaving = if member.assignment.goal == Goal::Run { "" } else { ", and is being removed" };
        return format!("healthy for {}{leaving}", ago(since, now));
    }
    let Some(life) = member.life() else {
        let until = member.assignment.not_before;
        return match until > now {
            true => format!("in a crash loop, next start in {}", ago(now, until)),
            false => "not started yet".to_owned(),
        };
    };
    if life.is_booting() && life.phase == Phase::Running {
        return format!("running for {}, waiting for its on_boot job", ago(life.since, now));
    }
    match member.endpoint {
        Some((service, endpoint)) if life.phase == Phase::Running => {
            let failing = endpoint.checks.iter().find(|(_, status)| !status.passing);
            let why = failing.map(|(label, status)| {
                format!(": {label} fails: {}", status.output.lines().next().unwrap_or_default().trim())
            });
            let state = endpoint_state(endpoint);
            format!(
                "running, but {state} in service {service} for {}{}",
                ago(endpoint.since, now),
                why.unwrap_or_default()
            )
        }
        _ => phase(life, now),
    }
}

fn phase(seen: &observed::Instance, now: Time) -> String {
    let for_long = ago(seen.since, now);
    match seen.phase {
        Phase::Starting => format!("starting for {for_long}"),
        Phase::Running => match seen.handle {
            Some(handle) => format!("running as {handle} for {for_long}"),
            None => format!("running for {for_long}"),
        },
        Phase::Stopping => format!("stopping for {for_long}"),
        Phase::Exited => match (&seen.error, &seen.exit) {
            (Some(error), _) => format!("could not be started {for_long} ago: {}", error.text),
            (None, Some(exit)) => format!("{} {for_long} ago", ending(exit)),
            (None, None) => format!("ended {for_long} ago"),
        },
    }
}

fn endpoint_state(endpoint: &observed::Endpoint) -> &'static str {
    match endpoint.state {
        EndpointState::Starting => "not yet healthy",
        EndpointState::Passing => match endpoint.role {
            Some(observed::Role::Primary) => "primary, healthy",
            Some(observed::Role::Replica) => "replica, healthy",
            None => "in rotation",
        },
        EndpointState::Failing => "failing",
        EndpointState::Draining => "draining",
        EndpointState::Down => "down",
    }
}

fn group(view: &View, name: &Name, now: Time) -> Option<State> {
    let roster = Roster::of(view);
    let members = roster.members(name);
    let wanted = view.groups.get(name);
    if wanted.is_none() && members.is_empty() {
        return None;
    }
    let healthy = members.iter().filter(|member| member.is_available()).count();
    let size = wanted.map_or(0, |wanted| wanted.spec.size);
    let status = view.group_status.get(name);
    let mut summary = format!("{healthy} of {size} are healthy");
    let mut lines = Vec::new();
    lines.extend(wanted.map(|wanted| format!("wanted version {}", wanted.version().short())));
    if let Some(status) = status {
        if let Some(good) = &status.good {
            lines.push(format!("last good version {}, for {}", good.version.short(), ago(good.at, now)));
        }
        if let Some(rollout) = &status.rollout {
            let changing = format!("changing to version {} for {}", rollout.version.short(), ago(rollout.since, now));
            summary = format!("{summary}, {changing}");
            lines.push(changing);
        }
        lines.extend(regrow_scheduler::canary::CanaryStatus::of(view, name, now).map(|canary| canary.summary));
        let failed = wanted
            .map(|wanted| desired::Group::version(wanted))
            .filter(|version| status.bad.iter().any(|bad| bad.version == *version));
        if failed.is_some() {
            summary = format!("{summary}, but the newest version failed");
        }
        for bad in &status.bad {
            lines.push(format!("version {} failed {} ago: {}", bad.version.short(), ago(bad.since, now), bad.reason));
        }
    }
    lines.extend(members.iter().map(|member| {
        let canary = member.assignment.canary.map(|share| format!("; a canary with up to {share} of the requests"));
        format!("{}: {}{}", member.id, standing(member, now), canary.unwrap_or_default())
    }));
    lines.extend(regrow_database_planner::explained(view, name, now));
    lines.extend(data_backup::explained(view, name, now));
    let troubled = members.iter().find(|member| !member.is_healthy()).and_then(|member| member.instance);
    let cause = troubled.map(|seen| &seen.cause).or(wanted.map(|wanted| &wanted.cause));
    let parts = members.iter().map(|member| Ref::instance(member.id)).collect();
    Some(State { summary, lines, parts, cause: cause.cloned() })
}

fn service(view: &View, name: &Name, now: Time) -> Option<State> {
    let endpoints = view.endpoints.get(name);
    let wanted = view.services.get(name);
    let registered = crate::status::registered(view).remove(name).unwrap_or_default();
    if endpoints.is_none() && wanted.is_none() && registered.is_empty() {
        return None;
    }
    let all = endpoints.map_or(0, |endpoints| endpoints.len()) + registered.len();
    let healthy = view.healthy(name).count() + registered.iter().filter(|it| it.state != Health::Critical).count();
    let mut lines = Vec::from_iter(PrimaryState::of(view, name).map(|primary| primary.to_string()));
    let mut parts = Vec::new();
    for (id, endpoint) in endpoints.into_iter().flatten() {
        let (address, port, state) = (&endpoint.address, endpoint.port, endpoint_state(endpoint));
        lines.push(format!("{id} at {address}:{port}: {state} for {}", ago(endpoint.since, now)));
        parts.push(Ref::instance(id));
    }
    for RegisteredStatus { node, id, address, state, reason, file, .. } in registered {
        let from = file.map(|file| format!(", from {file}")).unwrap_or_default();
        lines.push(format!("{id} on {node} at {address}{from}: {}", reason.as_deref().unwrap_or(state.as_str())));
    }
    for (group, _) in view.groups.iter().filter(|(_, group)| group.spec.service.as_ref() == Some(name)) {
        parts.push(Ref::new(Kind::Group, group));
    }
    let cause = view.service_index.get(name).map(|index| index.cause.clone());
    Some(State { summary: format!("{healthy} of {all} endpoints are healthy"), lines, parts, cause })
}

fn template(view: &View, name: &Name, now: Time) -> Option<State> {
    let statuses: Vec<_> = view.template_status.iter().filter(|((template, _), _)| template == name).collect();
    let wanted = view.templates.get(name);
    if wanted.is_none() && statuses.is_empty() {
        return None;
    }
    let mut summary = "has not been rendered".to_owned();
    let mut lines = Vec::new();
    let mut cause = wanted.map(|wanted| wanted.cause.clone());
    let mut parts = Vec::new();
    let has_problem = statuses.iter().any(|(_, status)| status.problem.is_some());
    for ((_, node), status) in statuses {
        for (what, set) in [("written", &status.written), ("loaded", &status.loaded)] {
            let Some(set) = set else { continue };
            lines.push(format!("{what} on {node}: set {} for {}", set.digest.short(), ago(set.at, now)));
            parts.extend(set.inputs.services.keys().map(|service| Ref::new(Kind::Service, service)));
        }
        if let Some(before) = &status.before {
            lines.push(format!("the original files are saved on {node} in {}", before.folder));
        }
        match (&status.problem, &status.loaded, &status.written) {
            (Some(problem), ..) => {
                let (stage, since) = (stage(problem.stage), ago(problem.since, now));
                summary = format!("{stage} on {node} for {since}, because of {}: {}", problem.input, problem.reason);
                cause = Some(problem.cause.clone());
                if matches!(problem.stage, observed::Stage::Render | observed::Stage::Guard | observed::Stage::Check) {
                    lines.push(format!("tried again on {node} when an input changes"));
                } else if problem.retry_at > now {
                    lines.push(format!("tried again on {node} in {}", ago(now, problem.retry_at)));
                }
            }
            (None, ..) if has_problem => {}
            (None, Some(loaded), Some(written)) if loaded.digest == written.digest => {
                summary = format!("set {} is loaded", loaded.digest.short());
                cause = Some(loaded.cause.clone());
            }
            (None, _, Some(written)) => {
                summary = format!("set {} is written and not loaded", written.digest.short());
                cause = Some(written.cause.clone());
            }
            (None, _, None) => {}
        }
        lines.extend(status.turn.map(|turn| match turn {
            observed::Turn::Queued if has_problem => format!("{node} waits: the wave is stopped"),
            observed::Turn::Queued => format!("{node} waits for its turn in the wave"),
            observed::Turn::Active => format!("{node} has its turn in the wave"),
        }));
        for bad in &status.bad {
            lines.push(format!("set {} was refused {} ago: {}", bad.version.short(), ago(bad.since, now), bad.reason));
        }
        if let Some(since) = status.pending_since.filter(|_| status.turn.is_none()) {
            lines.push(format!("waiting on {node} for further changes for {}", ago(since, now)));
        }
    }
    Some(State { summary, lines, parts, cause })
}

fn stage(stage: observed::Stage) -> &'static str {
    match stage {
        observed::Stage::Render => "does not render",
        observed::Stage::Guard => "is held by a guard",
        observed::Stage::Check => "is refused by its check",
        observed::Stage::Write => "cannot be written",
        observed::Stage::Reload => "fails to reload",
        observed::Stage::Probe => "was loaded, but its probe fails",
        observed::Stage::Health => "did not become healthy",
    }
}

fn node(view: &View, name: &Name, now: Time) -> Option<State> {
    let Some(node) = view.nodes.get(name) else {
        return member(view, name, now);
    };
    let mine: Vec<_> = view.assignments.on(name).collect();
    let summary = format!("runs regrow {} at {} for {}", node.version, node.address, ago(node.since, now));
    let mut lines = vec![format!("{} instances are assigned to it", mine.len())];
    if let Some(wanted) = view.node_goals.get(name) {
        let why = wanted.why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        lines.push(format!("{} for {}{why}", goal(wanted.goal), ago(wanted.at, now)));
    }
    lines.extend(regrow_proxy_planner::remaining_visitors(view, name, now));
    lines.extend(view.proxies.get(name).and_then(|it| Some(format!("proxy: {}", it.problem.as_ref()?))));
    lines.extend(regrow_scheduler::network::TunnelStatus::of(view, name, now).map(|it| {
        let state = it.problem.unwrap_or_else(|| it.state.as_str().to_owned());
        format!("private network: {state}{}", it.address.map(|address| format!(" ({address})")).unwrap_or_default())
    }));
    lines.extend(view.proxies.get(name).filter(|it| !it.links.is_empty()).map(|it| {
        format!("its instances call by name: {}", Vec::from_iter(it.links.iter().map(Name::as_str)).join(", "))
    }));
    lines.extend(backup::on_node(view, name, now));
    let parts = mine.iter().map(|(id, _)| Ref::instance(id)).collect();
    let known = member(view, name, now);
    let Some(known) = known else { return Some(State { summary, lines, parts, cause: None }) };
    let alive = view.members.get(name).is_some_and(|member| member.standing == Standing::Alive);
    let summary = if alive { summary } else { format!("{}, but its lease in the store is valid", known.summary) };
    Some(State { summary, lines: [lines, known.lines].concat(), parts, cause: known.cause })
}

/// What a node is asked for, as people say it.
fn goal(goal: NodeGoal) -> &'static str {
    match goal {
        NodeGoal::Drain => "drained",
        NodeGoal::Leave | NodeGoal::Stop => "leaving the cluster",
    }
}

/// What is recorded of a member of gossip.
fn member(view: &View, name: &Name, now: Time) -> Option<State> {
    let member = view.members.get(name)?;
    let (state, since) = (member.standing.as_str(), ago(member.since, now));
    let mut summary = format!("{state} for {since}: {}", member.why);
    let kind = if member.worker { "worker" } else { "gossip" };
    let mut lines = vec![format!("{kind} at {}: {state} for {since}, recorded by {}", member.address, member.by)];
    lines.extend(view.sessions.get(name).map(|session| format!("its control node is {}", session.control)));
    if let Some(confirmed) = member.confirmed {
        summary = format!("failed for {since}: {}", member.why);
        lines.push(format!("its lease in the store expired {} ago", ago(confirmed, now)));
    }
    if on_other_store(view, now).any(|other| other == name) {
        summary = OTHER_STORE.to_owned();
    }
    if member.overruled {
        lines.push(
            "it was reported as failed before while it was running: next time its lease must expire first".to_owned(),
        );
    }
    let mine = view.active_assignments_on(name);
    let parts: Vec<Ref> = mine.map(|(id, _)| Ref::instance(id)).collect();
    if !view.nodes.contains_key(name) {
        lines.push(format!("{} instances are assigned to it", parts.len()));
    }
    Some(State { summary, lines, parts, cause: Some(member.cause.clone()) })
}

fn cluster(view: &View, now: Time) -> Option<State> {
    let cluster = view.cluster.as_ref()?;
    let mut summary =
        format!("{} groups, {} services, {} templates", view.groups.len(), view.services.len(), view.templates.len());
    let mut lines = vec![format!("{}, applied {} ago", cluster.name, ago(cluster.at, now))];
    if let Some(pause) = view.pause.as_ref().filter(|pause| pause.until.is_none_or(|until| until > now)) {
        summary = format!("paused for {}: {}", ago(pause.at, now), pause.why);
        lines.extend(pause.until.map(|until| format!("ends in {}", ago(now, until))));
    }
    lines.extend(on_other_store(view, now).map(|node| format!("{node}: {OTHER_STORE}")));
    lines.extend(backup::writers(view).into_iter().flat_map(|node| backup::on_node(view, node, now)));
    if let Some(halt) = &view.halt {
        summary = format!("stopping everything for {}", ago(halt.at, now));
    }
    let all = [view.groups.keys().map(|name| Ref::new(Kind::Group, name)).collect::<Vec<_>>()];
    Some(State { summary, lines, parts: all.concat(), cause: Some(cluster.cause.clone()) })
}
