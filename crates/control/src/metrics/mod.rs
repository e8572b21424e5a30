//! The numbers that monitoring reads: what `GET /metrics` tells of the view.
//!
//! **Who tells what.** Each agent tells what is on its own node, and counts what it has recorded itself. The leader alone
//! tells what concerns the whole cluster. So the sums over all agents are right, and no series has two sources.
//!
//! **Labels** are names of the spec and words of closed lists: never a pid, a digest, the id of a run or free text.

mod cloud;
mod data_backups;
mod databases;
mod healthy;
mod page;
mod tally;
#[cfg(test)]
mod tests;

pub use healthy::HealthyCount;
pub use page::{CONTENT_TYPE, Metric, MetricKind, Page};
pub use tally::Tally;

use crate::backup;
use crate::status::{TemplateState, instance_state, leaving, template_state};
use MetricKind::{Counter, Gauge};
use regrow_app_planner::{Deploy, Progress};
use regrow_model::desired::NodeGoal;
use regrow_model::observed::{EndpointState, Role};
use regrow_model::plan::Rule;
use regrow_model::{Held, Kind, Name, Standing, Time, View};
use regrow_scheduler::{condition, store};
use std::collections::{BTreeMap, BTreeSet};

/// What an agent knows.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// The cluster.
    pub view: &'a View,
    /// The agent's node.
    pub node: &'a Name,
    /// Whether it leads: then it tells of the cluster too.
    pub leads: bool,
    /// What rules hold back.
    pub held: &'a [Held],
    /// What it has counted since it started.
    pub tally: &'a Tally,
    /// The time.
    pub now: Time,
}

/// Writes all that the view tells.
pub fn write(page: &mut Page, known: Known<'_>) {
    page.single("regrow_leader", Gauge, "Whether this agent leads the cluster.", f64::from(u8::from(known.leads)));
    let problems = condition::problems(known.view, known.node, known.now).len() as f64;
    page.single(
        "regrow_node_problems",
        Gauge,
        "Problems of this node, such as a full disk or failing starts.",
        problems,
    );
    instances(page, known);
    checks(page, known);
    roles(page, known);
    templates(page, known);
    held(page, known);
    backups(page, known);
    deploys(page, known.view);
    if known.leads {
        nodes(page, known);
        groups(page, known);
        services(page, known.view, known.now);
        store_members(page, known.view);
        data_backups::write(page, known.view);
        databases::write(page, known.view);
        cloud::write(page, known.view, known.now);
    }
}

/// The instances of this node.
fn instances(page: &mut Page, known: Known<'_>) {
    let Known { view, node, tally, leads, now, .. } = known;
    let mut states: BTreeMap<(&Name, &str), usize> = BTreeMap::new();
    let mut here: BTreeSet<&Name> = BTreeSet::new();
    for (id, assignment) in view.assignments.on(node) {
        *states.entry((&id.group, instance_state(view, id, assignment, now).1.as_str())).or_default() += 1;
        here.insert(&id.group);
    }
    let mut metric = page.metric("regrow_instances", Gauge, "Instances on this node, by group and state.");
    for ((group, state), count) in states {
        metric.add(&[("group", group.as_str()), ("state", &label(state))], count as f64);
    }
    let exists = |group: &Name| view.groups.contains_key(group);
    let help = "Starts of instances on this node that were not the first in their slot.";
    by_name(page, "regrow_instance_restarts_total", help, "group", &here, exists, &tally.restarts);
    let help = "Instances on this node that ended by themselves or could not be started.";
    by_name(page, "regrow_instance_failures_total", help, "group", &here, exists, &tally.failures);
    let led = if leads { view.groups.keys().collect() } else { BTreeSet::new() };
    let help = "Times that a new version of a group failed and the last good one came back.";
    by_name(page, "regrow_group_rollbacks_total", help, "group", &led, exists, &tally.group_rollbacks);
}

/// A counter for each name. `present`: those that are here, so that they begin with 0. Of the others, those that
/// `exists` still knows.
fn by_name(
    page: &mut Page,
    name: &'static str,
    help: &'static str,
    what: &str,
    present: &BTreeSet<&Name>,
    exists: impl Fn(&Name) -> bool,
    counts: &BTreeMap<Name, u64>,
) {
    let mut metric = page.metric(name, Counter, help);
    let counted = counts.keys().filter(|name| exists(name));
    let all: BTreeSet<&Name> = present.iter().copied().chain(counted).collect();
    for name in all {
        metric.add(&[(what, name.as_str())], counts.get(name).copied().unwrap_or(0) as f64);
    }
}

/// The checks that this node runs.
fn checks(page: &mut Page, known: Known<'_>) {
    let mut metric = page.metric("regrow_checks", Gauge, "Checks of instances on this node, by service and result.");
    for (service, endpoints) in known.view.endpoints.iter() {
        let here = endpoints.values().filter(|endpoint| endpoint.node == *known.node);
        let mut counts = None;
        for endpoint in here.filter(|endpoint| endpoint.state != EndpointState::Down) {
            let (passing, failing) = counts.get_or_insert((0, 0));
            for check in endpoint.checks.values() {
                *(if check.passing { &mut *passing } else { &mut *failing }) += 1;
            }
        }
        for (state, count) in counts.into_iter().flat_map(|(pass, fail)| [("passing", pass), ("failing", fail)]) {
            metric.add(&[("service", service.as_str()), ("state", state)], f64::from(count));
        }
    }
}

/// The roles of the instances on this node.
fn roles(page: &mut Page, known: Known<'_>) {
    let help = "1 if an instance on this node is the healthy primary of its service, and otherwise 0.";
    let mut metric = page.metric("regrow_primary", Gauge, help);
    for (service, id, endpoint) in known.view.endpoints.on(known.node) {
        if known.view.services.get(service).is_some_and(|service| service.spec.primary.is_some()) {
            let is_primary = endpoint.role == Some(Role::Primary) && endpoint.state == EndpointState::Passing;
            metric.add(&[("service", service.as_str()), ("slot", &id.to_string())], f64::from(is_primary));
        }
    }
}

/// The templates on this node.
fn templates(page: &mut Page, known: Known<'_>) {
    let Known { view, node, tally, .. } = known;
    let status = |name: &Name| view.template_status.get(&(name.clone(), node.clone()));
    let mut metric = page.metric("regrow_templates", Gauge, "1 for the state of each template on this node.");
    for (name, template) in &view.templates {
        let state =
            status(name).map_or(TemplateState::Waiting, |status| template_state(view, template.revision, status));
        metric.add(&[("template", name.as_str()), ("state", state.as_str())], 1.0);
    }
    let help = "When a template's files were last loaded by the program that reads them.";
    let mut metric = page.metric("regrow_template_last_load_timestamp_seconds", Gauge, help);
    for name in view.templates.keys() {
        if let Some(loaded) = status(name).and_then(|status| status.loaded.as_ref()) {
            metric.add(&[("template", name.as_str())], loaded.at.0 as f64 / 1000.0);
        }
    }
    let help = "Times that new files of a template failed and the last good ones came back.";
    let here = view.templates.keys().collect();
    by_name(page, "regrow_template_rollbacks_total", help, "template", &here, |_| false, &tally.template_rollbacks);
}

/// The safety limits, as opposed to rules that only put things in order.
const LIMITS: [Rule; 7] =
    [Rule::MinHealthy, Rule::Budget, Rule::Freeze, Rule::SecondSource, Rule::Quarantine, Rule::Pause, Rule::Guard];

/// The word for a safety limit; `None`: the rule is none.
fn limit(rule: Rule) -> Option<&'static str> {
    match rule {
        Rule::MinHealthy => Some("min-healthy"),
        Rule::Budget => Some("budget"),
        Rule::Freeze => Some("freeze"),
        Rule::SecondSource => Some("second-source"),
        Rule::Quarantine => Some("quarantine"),
        Rule::Pause => Some("pause"),
        Rule::Guard => Some("guard"),
        Rule::Wave
        | Rule::Backoff
        | Rule::After
        | Rule::Drain
        | Rule::KnownBad
        | Rule::Placement
        | Rule::Data
        | Rule::Image
        | Rule::UnknownRecord => None,
    }
}

/// Only the leader counts what rules hold back in the cluster; templates are each agent's own.
fn held(page: &mut Page, known: Known<'_>) {
    let help = "Changes that a safety limit holds back, by limit.";
    let mut metric = page.metric("regrow_changes_held", Gauge, help);
    let own = known.held.iter().filter(|held| known.leads || held.object.kind == Kind::Template);
    let held: Vec<Rule> = own.map(|held| held.rule).collect();
    for rule in LIMITS {
        let count = held.iter().filter(|held| **held == rule).count();
        if let Some(limit) = limit(rule) {
            metric.add(&[("limit", limit)], count as f64);
        }
    }
}

/// The store's backups on this node, if it is to write some.
fn backups(page: &mut Page, known: Known<'_>) {
    let Known { view, node, .. } = known;
    let wanted = view.cluster.as_ref().and_then(|cluster| cluster.store.backup.as_ref());
    let Some(backup) = wanted.filter(|_| backup::writers(view).contains(&node)) else { return };
    let newest = view.backups.get(node).and_then(|last| last.newest.as_ref());
    let help = "When the newest backup of the store on this node was made; 0 if there is none.";
    let at = newest.map_or(0.0, |newest| newest.at.0 as f64 / 1000.0);
    page.single("regrow_backup_last_success_timestamp_seconds", Gauge, help, at);
    let help = "Time between two backups of the store on this node, as the spec has it.";
    page.single("regrow_backup_interval_seconds", Gauge, help, backup.every.0.as_secs_f64());
}

fn deploys(page: &mut Page, view: &View) {
    let mut states = page.metric("regrow_deploy_state", Gauge, "1 for the state that a deploy from git is in.");
    for deploy in Deploy::all(view) {
        for state in Progress::ALL {
            states.add(
                &[("deploy", deploy.name.as_str()), ("state", state.as_str())],
                f64::from(state == deploy.progress()),
            );
        }
    }
    let mut commits = page.metric("regrow_deploy_info", Gauge, "The last commit of a deploy that became healthy.");
    for (name, current) in Deploy::all(view).filter_map(|deploy| Some((deploy.name, deploy.state.current.as_ref()?))) {
        commits.add(&[("deploy", name.as_str()), ("commit", current.commit.as_str())], 1.0);
    }
}

/// The members of a replicated store: none if one agent hosts it.
fn store_members(page: &mut Page, view: &View) {
    let record = view.store_members.iter().filter(|record| record.in_use);
    let state = |member| if store::problem(view, member).is_none() { "running" } else { "failed" };
    let states: Vec<&str> = record.flat_map(|record| &record.members).map(state).collect();
    let help = "Members of a store that several nodes keep, by state.";
    counted(page.metric("regrow_store_members", Gauge, help), &["running", "failed"], &states);
}

/// The nodes and the members of gossip.
fn nodes(page: &mut Page, known: Known<'_>) {
    let Known { view, now, .. } = known;
    let lost = view.members.iter().filter(|(name, member)| {
        member.agent && member.standing == Standing::Failed && !view.nodes.contains_key(*name)
    });
    let states = view.nodes.keys().map(|node| node_state(view, node)).chain(lost.map(|_| "failed"));
    counted(
        page.metric("regrow_nodes", Gauge, "Nodes of the cluster, by state."),
        &["ready", "draining", "drained", "leaving", "failed"],
        &states.collect::<Vec<_>>(),
    );
    let members = view.local.peers.by_name.values();
    let standings: Vec<&str> = members.map(|peer| peer.standing.as_str()).collect();
    if !standings.is_empty() {
        let all = [Standing::Alive, Standing::Failed, Standing::Left].map(Standing::as_str);
        let help = "Members of gossip as the leader sees them, by state.";
        counted(page.metric("regrow_gossip_members", Gauge, help), &all, &standings);
    }
    let help = "Whether an operator has paused planned changes.";
    let is_paused = view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now));
    page.single("regrow_changes_paused", Gauge, help, f64::from(u8::from(is_paused)));
}

fn node_state(view: &View, node: &Name) -> &'static str {
    match view.node_goals.get(node).map(|wanted| wanted.goal) {
        _ if view.is_unreachable(node) => "failed",
        None => "ready",
        Some(NodeGoal::Drain) if view.node_goals[node].has_visitors => "draining",
        Some(goal @ NodeGoal::Drain) if leaving(view, node, goal).is_empty() => "drained",
        Some(NodeGoal::Drain) => "draining",
        Some(NodeGoal::Leave | NodeGoal::Stop) => "leaving",
    }
}

/// How often each of `all` is among `found`.
fn counted(mut metric: Metric<'_>, all: &[&str], found: &[&str]) {
    for state in all {
        metric.add(&[("state", state)], found.iter().filter(|found| *found == state).count() as f64);
    }
}

/// The groups of the whole cluster.
fn groups(page: &mut Page, known: Known<'_>) {
    let Known { view, now, .. } = known;
    let help = "Instances that a group is to have.";
    let mut metric = page.metric("regrow_group_instances_wanted", Gauge, help);
    for (name, group) in &view.groups {
        metric.add(&[("group", name.as_str())], f64::from(group.spec.size));
    }
    let help = "Instances of a group that are healthy, on all nodes.";
    let mut metric = page.metric("regrow_group_instances_healthy", Gauge, help);
    for name in view.groups.keys() {
        let all = view.assignments_of(name);
        let healthy = all.filter(|(id, assignment)| instance_state(view, id, assignment, now).0).count();
        metric.add(&[("group", name.as_str())], healthy as f64);
    }
}

/// The services of the whole cluster.
fn services(page: &mut Page, view: &View, now: Time) {
    let help = "Endpoints of a service that get traffic, on all nodes.";
    let mut metric = page.metric("regrow_service_endpoints_in_rotation", Gauge, help);
    for service in crate::status::services(view, now) {
        metric.add(&[("service", service.name.as_str())], service.healthy as f64);
    }
}

/// A state of several words as a label.
fn label(state: &str) -> String {
    state.replace(' ', "-")
}
