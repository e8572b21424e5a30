//! The status of the whole cluster, and how it is computed from a view.

use super::backups::{self, BackupStatus};
use super::drain::{Drained, Effect, drained};
use super::services::{ServiceStatus, services};
use super::states::{MemberState, TemplateState};
use super::store_members::{self, StoreMemberStatus};
use crate::features;
use regrow_app_planner::{Deploy, DeployStatus, Progress};
use regrow_backup_planner::{self as data_backup, BackupState, DataBackupStatus};
use regrow_database_planner::{self as database, DatabaseStatus};
use regrow_ec2_planner::machines::{self, MachineGroupStatus};
use regrow_ec2_planner::pool::{self, PoolStatus};
use regrow_model::observed::{Inputs, Phase};
use regrow_model::primary::PrimaryState;
use regrow_model::{Digest, Entry, Held, InstanceId, Key, Name, Revision, Standing, Time, View, desired, observed};
use regrow_plan::Problem;
use regrow_proxy_planner::dns::{self, DnsProblem};
use regrow_proxy_planner::{self as route, ProxyStatus, RouteState, RouteStatus};
use regrow_scheduler::canary::CanaryStatus;
use regrow_scheduler::instance::status::{InstanceStatus, instance};
use regrow_scheduler::lifecycle::{once, target};
use regrow_scheduler::network::{self, TunnelHealth, TunnelStatus};
use regrow_scheduler::roster::Roster;
use regrow_scheduler::secret::{self, KeyProblem};
use regrow_scheduler::{condition, group, member};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The cluster at a glance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    /// The cluster's name; `None` before the first spec was applied.
    pub cluster: Option<Name>,
    /// The app that it is limited to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<Name>,
    /// The store's revision that this is of.
    pub revision: Revision,
    /// When this was made.
    pub at: Time,
    /// The node that made this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Name>,
    /// It is from a worker, and has only the instances and templates there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// The agent cannot reach the store: the rest is as it last saw it. `None`: the store answers.
    #[serde(default)]
    pub store_outage: Option<StoreOutage>,
    /// One word for the whole.
    pub health: Overall,
    /// `health` as the spec alone makes it, if that differs: see [`Status::convergence`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health_of_spec: Option<Overall>,
    /// All that is wrong, apart from the states of instances and members. The other fields have the details.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
    /// Why planned changes are paused, when they are.
    pub paused: Option<String>,
    /// Everything is being stopped.
    pub halting: bool,
    /// The cluster was restored for practice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_drill: bool,
    /// Nodes.
    pub nodes: Vec<NodeStatus>,
    /// Members of gossip as the store has them; empty where gossip is off.
    #[serde(default)]
    pub members: Vec<MemberStatus>,
    /// Deploys from git.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deploys: Vec<DeployStatus>,
    /// Services.
    pub services: Vec<ServiceStatus>,
    /// Groups with their instances.
    pub groups: Vec<GroupStatus>,
    /// Groups of cloud machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machine_groups: Vec<MachineGroupStatus>,
    /// Address pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<PoolStatus>,
    /// The routes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<RouteStatus>,
    /// The nodes that serve them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proxies: Vec<ProxyStatus>,
    /// The domains whose records in DNS are not as they should be.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dns: Vec<DnsProblem>,
    /// The nodes of the private network.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub network: Vec<TunnelStatus>,
    /// Templates, by node.
    pub templates: Vec<TemplateStatus>,
    /// Backups of the store on the nodes that write them; empty if the spec orders none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<BackupStatus>,
    /// The databases of apps.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub databases: Vec<DatabaseStatus>,
    /// The instances whose data is backed up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data_backups: Vec<DataBackupStatus>,
    /// The off-site backups of the store, the keys and the releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_backups: Option<BackupState>,
    /// Members of the store, if several nodes keep it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub store_members: Vec<StoreMemberStatus>,
    /// Problems with the master key or the encryption of the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub encryption: Vec<KeyProblem>,
    /// Actions that rules hold back now.
    pub waiting: Vec<Waiting>,
    /// Records that this agent does not understand.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_records: Vec<UnknownRecord>,
}

/// A record that an agent does not understand. It leaves the object as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnknownRecord {
    /// Its key in the store.
    pub key: String,
    /// The unknown fields, or that the record is unreadable.
    pub why: String,
}

/// A store that does not answer an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StoreOutage {
    /// When it last answered.
    pub since: Time,
    /// Why it does not, for people.
    pub reason: String,
}

/// One word for the whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Overall {
    /// Nothing was applied yet.
    Empty,
    /// Everything is as wanted.
    Healthy,
    /// Something is on its way.
    Changing,
    /// Something is not as wanted.
    Degraded,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeStatus {
    /// Its name.
    pub name: Name,
    /// The address that its instances serve on.
    pub address: String,
    /// Regrow's version there.
    pub version: String,
    /// When its agent started.
    pub since: Time,
    /// Instances assigned to it.
    pub instances: usize,
    /// Its tags.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The goal that an operator has set for it; `None`: it runs instances as usual.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goal: Option<desired::NodeGoal>,
    /// Instances that must still move or stop, because of `goal`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaving: Vec<InstanceId>,
    /// Why visitors can still come to its proxy in spite of `goal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub visitors: Option<String>,
    /// It alone has the store.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hosts_store: bool,
    /// It is a worker, and no control node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
    /// The control node that a worker is connected to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control: Option<Name>,
    /// Its problems, for people: a full disk, failing starts, a certificate that ends soon.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
}

impl NodeStatus {
    /// Whether nothing must move or stop any more, and no visitor can come.
    pub fn has_reached_goal(&self) -> bool {
        self.leaving.is_empty() && self.visitors.is_none()
    }
}

impl Status {
    /// How far the spec is carried out, for commands that wait for it. Every domain counts, and a lost node in DNS does not.
    pub fn convergence(&self) -> Overall {
        self.health_of_spec.unwrap_or(self.health)
    }
}

/// A member of gossip.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MemberStatus {
    /// Its name.
    pub name: Name,
    /// Where gossip reaches it.
    pub address: String,
    /// Whether it responds.
    pub state: MemberState,
    /// Since when.
    pub since: Time,
    /// Why, when it is not alive.
    pub reason: Option<String>,
    /// It runs an agent that does not use this store: it cannot reach it, or it uses another one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_other_store: bool,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GroupStatus {
    /// Its name.
    pub name: Name,
    /// How many are wanted.
    pub size: u32,
    /// How many serve.
    pub healthy: usize,
    /// The wanted version, short.
    pub version: String,
    /// The image that its containers are to have, after a rollback the old one: `web:1.4 (4fa6e0f0c678)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// A rolling replacement under way or the version that was refused, for people.
    pub rollout: Option<String>,
    /// `rollout` is about a version that has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed_version: bool,
    /// Why its service has no confirmed primary, if it needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_problem: Option<String>,
    /// Every instance is of the version that the group is to have, and has been healthy for long enough to count. After
    /// a roll-back that is the last good version.
    pub settled: bool,
    /// An instance without checks, of a new version or after a crash, has run for less than 5 s. `--wait` waits for that too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watched: bool,
    /// Its version has not run for a minute without an exit yet, and is rolled back if it exits three times.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_trial: bool,
    /// Why the wanted version was given up for the last good one.
    #[serde(default)]
    pub refused: Option<String>,
    /// Its instances.
    pub instances: Vec<InstanceStatus>,
}

/// A template on a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TemplateStatus {
    /// Its name.
    pub name: Name,
    /// The node.
    pub node: Option<Name>,
    /// How far its files are.
    pub state: TemplateState,
    /// The set in place, short.
    pub digest: Option<String>,
    /// Since when.
    pub since: Option<Time>,
    /// Why the newest inputs are not in place.
    pub problem: Option<String>,
}

/// An action that is held back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Waiting {
    /// The affected object, as `kind/name`.
    pub object: String,
    /// The action that would be taken.
    pub what: String,
    /// Why not now.
    pub why: String,
    /// Until when, where it is known.
    pub until: Option<Time>,
}

/// Makes the status of a view. That the store is unreachable is for the caller to add.
pub fn status(view: &View, held: &[Held], now: Time) -> Status {
    let groups: Vec<GroupStatus> = groups(view, now);
    let services = services(view, now);
    let templates = templates(view);
    let waiting: Vec<Waiting> = held
        .iter()
        .map(|held| Waiting {
            object: held.object.to_string(),
            what: held.what.clone(),
            why: held.why.clone(),
            until: held.until,
        })
        .collect();
    let machine_groups = machines::statuses(view, now);
    let (routes, proxies) = (route::statuses(view), route::proxies(view));
    let network = network::statuses(view, now);
    let awaits_network = network.iter().any(|it| it.state != TunnelHealth::Connected);
    let awaits_features = view.active_assignments().any(|(_, it)| network::has_old_address(view, it))
        || routes.iter().any(|route| route.state == RouteState::Starting)
        || proxies.iter().any(|proxy| !proxy.is_current)
        || machine_groups.iter().any(|group| !group.settled);
    let without_problems = match overall(view, &groups, &templates) {
        _ if view.unknown.keys().any(Key::is_of_spec) => Overall::Degraded,
        Overall::Healthy | Overall::Empty if awaits_network => Overall::Changing,
        Overall::Healthy if awaits_features => Overall::Changing,
        health => health,
    };
    let problems = features::problems(view, now);
    let health = if problems.iter().any(Problem::is_critical) { Overall::Degraded } else { without_problems };
    let of_spec = if problems.iter().any(Problem::blocks_spec) { Overall::Degraded } else { without_problems };
    Status {
        cluster: view.cluster.as_ref().map(|cluster| cluster.name.clone()),
        revision: view.revision,
        at: now,
        node: None,
        app: None,
        partial: false,
        store_outage: None,
        health,
        health_of_spec: (of_spec != health).then_some(of_spec),
        problems,
        paused: view.pause.as_ref().map(|pause| pause.why.clone()),
        halting: view.halt.is_some(),
        is_drill: view.is_drill(),
        nodes: nodes(view, now),
        members: members(view, now),
        deploys: Deploy::all(view).map(|deploy| deploy.status(now)).collect(),
        services,
        groups,
        machine_groups,
        pools: pool::statuses(view),
        routes,
        proxies,
        dns: dns::problems(view),
        network,
        templates,
        backups: backups::backups(view, now),
        databases: database::statuses(view),
        data_backups: data_backup::statuses(view),
        cluster_backups: data_backup::cluster_state(view),
        store_members: store_members::store_members(view),
        encryption: secret::problems(view),
        waiting,
        unknown_records: view
            .unknown
            .iter()
            .map(|(key, it)| UnknownRecord { key: key.to_string(), why: it.why() })
            .collect(),
    }
}

pub(super) fn is_broken(group: &GroupStatus) -> bool {
    // Until all instances are healthy, their own states decide: a first start has no primary either.
    if group.primary_problem.is_some() && group.healthy >= group.size as usize {
        return true;
    }
    group.instances.iter().any(|instance| instance.blocked || instance.state.is_broken())
}

pub(super) fn is_whole(group: &GroupStatus) -> bool {
    group.rollout.is_none()
        && group.instances.len() == group.size as usize
        && group.healthy == group.size as usize
        && group.instances.iter().all(|instance| {
            // One of another version is still to be replaced, even when that waits or has not begun yet.
            instance.goal == desired::Goal::Run && instance.version == group.version
        })
}

fn overall(view: &View, groups: &[GroupStatus], templates: &[TemplateStatus]) -> Overall {
    if view.cluster.is_none() && view.apps.is_empty() {
        return Overall::Empty;
    }
    let is_refused = |(name, group): (&Name, &Entry<desired::Group>)| {
        let version = group.version();
        view.group_status.get(name).is_some_and(|status| status.bad.iter().any(|bad| bad.version == version))
    };
    if view.groups.iter().any(is_refused) {
        return Overall::Degraded;
    }
    // Ignore the template records of a node that is gone: nothing updates them.
    let is_lost = |template: &TemplateStatus| template.node.as_ref().is_some_and(|node| !view.nodes.contains_key(node));
    let templates: Vec<&TemplateStatus> = templates.iter().filter(|template| !is_lost(template)).collect();
    if groups.iter().any(is_broken) {
        return Overall::Degraded;
    }
    // Gossip here reports a node as failed, and that is not recorded yet: what it ran is still listed as healthy.
    let has_just_failed = |(name, member): (&Name, &Entry<observed::Member>)| {
        let peer = view.local.peers.by_name.get(name);
        member.standing == Standing::Alive && peer.is_some_and(|peer| peer.standing == Standing::Failed)
    };
    let is_deploying = |it: Deploy<'_>| it.wanted.preview_of.is_none() && it.progress() == Progress::Deploying;
    if view.members.iter().any(has_just_failed) || Deploy::all(view).any(is_deploying) {
        return Overall::Changing;
    }
    if groups.iter().all(is_whole) && templates.iter().all(|template| template.state == TemplateState::Loaded) {
        Overall::Healthy
    } else {
        Overall::Changing
    }
}

fn nodes(view: &View, now: Time) -> Vec<NodeStatus> {
    view.nodes
        .iter()
        .map(|(name, node)| NodeStatus {
            name: name.clone(),
            address: node.address.clone(),
            version: node.version.clone(),
            since: node.since,
            instances: view.assignments.ids_on(name).len(),
            tags: view.tags(name).cloned().unwrap_or_default(),
            goal: view.node_goals.get(name).map(|wanted| wanted.goal),
            leaving: view.node_goals.get(name).map(|wanted| leaving(view, name, wanted.goal)).unwrap_or_default(),
            visitors: route::remaining_visitors(view, name, now),
            hosts_store: node.hosts_store,
            worker: node.worker,
            control: view.sessions.get(name).map(|session| session.control.clone()),
            problems: condition::problems(view, name, now),
        })
        .collect()
}

/// Instances of a node that must still move or stop.
pub(crate) fn leaving(view: &View, node: &Name, goal: desired::NodeGoal) -> Vec<InstanceId> {
    let stays = |drained: &Drained| goal == desired::NodeGoal::Drain && drained.effect == Effect::Stays;
    let there = |id: &InstanceId| {
        let runs = view.instances.get(id).is_some_and(|seen| seen.node == *node && seen.phase != Phase::Exited);
        runs || view.assignments.get(id).is_some_and(|wanted| wanted.goal == desired::Goal::Run)
    };
    let all = drained(view, node).into_iter();
    all.filter(|drained| !stays(drained) && there(&drained.instance)).map(|drained| drained.instance).collect()
}

fn members(view: &View, now: Time) -> Vec<MemberStatus> {
    let on_other_store: BTreeSet<&Name> = member::on_other_store(view, now).collect();
    let status = |(name, member): (&Name, &Entry<observed::Member>)| {
        let alive = member.standing == Standing::Alive;
        let state = match member.standing {
            Standing::Alive => MemberState::Alive,
            Standing::Left => MemberState::Left,
            Standing::Failed if view.is_lost(name) => MemberState::Lost,
            Standing::Failed => MemberState::Failed,
        };
        MemberStatus {
            name: name.clone(),
            address: member.address.clone(),
            state,
            since: member.since,
            reason: (!alive).then(|| member.why.clone()),
            on_other_store: on_other_store.contains(&name),
        }
    };
    view.members.iter().map(status).collect()
}

fn groups(view: &View, now: Time) -> Vec<GroupStatus> {
    let roster = Roster::of(view);
    let mut all: Vec<GroupStatus> = view
        .groups
        .iter()
        .map(|(name, group)| group_status(view, &roster, name, group.spec.size, Some(group.version()), now))
        .collect();
    let leaving = view.assignments.keys().map(|id| &id.group).filter(|group| !view.groups.contains_key(*group));
    let mut leaving: Vec<&Name> = leaving.collect();
    leaving.dedup();
    all.extend(leaving.into_iter().map(|name| group_status(view, &roster, name, 0, None, now)));
    all
}

fn group_status(
    view: &View,
    roster: &Roster<'_>,
    name: &Name,
    size: u32,
    version: Option<Digest>,
    now: Time,
) -> GroupStatus {
    let standing = group::standing(view, roster, name, now);
    let instances: Vec<InstanceStatus> =
        view.assignments_of(name).map(|(id, assignment)| instance(view, id, assignment, now)).collect();
    let status = view.group_status.get(name);
    let rolling = status.and_then(|status| status.rollout.as_ref()).map(|rollout| {
        if let Some(canary) = CanaryStatus::of(view, name, now).filter(|canary| canary.verdict.is_none()) {
            return format!("trying {}: {}", rollout.version.short(), canary.summary);
        }
        let done = view.assignments_of(name).filter(|(_, it)| it.version == rollout.version && it.canary.is_none());
        let done = done.count();
        format!("rolling to {}, {done} of {size} replaced", rollout.version.short())
    });
    let bad = status.and_then(|status| status.bad.iter().rfind(|bad| Some(bad.version) == version));
    let refused = bad.map(|bad| {
        let end = match status.and_then(|status| status.good.as_ref()) {
            Some(good) => format!("failed and was rolled back to {}", good.version.short()),
            None if once::is_set(view, name) => "failed, and is not started again".to_owned(),
            None => "failed, and there is no earlier version to return to".to_owned(),
        };
        format!("version {} {end}: {}", bad.version.short(), bad.reason)
    });
    let image = view.groups.get(name).and_then(|wanted| {
        let target = target::Target::of(wanted, status.map(|status| &*status.value)).group;
        Some(format!("{} ({})", target.spec.image.as_ref()?, regrow_model::Ref::image(target.image()?).name))
    });
    GroupStatus {
        image,
        name: name.clone(),
        size,
        healthy: instances.iter().filter(|instance| instance.healthy).count(),
        version: version.map_or_else(|| "-".to_owned(), |version| version.short()),
        has_failed_version: refused.is_some(),
        rollout: refused.or(rolling),
        primary_problem: PrimaryState::problem_of_group(view, name).map(|problem| problem.to_string()),
        settled: standing.settled,
        watched: standing.watched,
        on_trial: standing.on_trial,
        refused: standing.refused,
        instances,
    }
}

/// Whether a template and the services that it reads are as they were when it was loaded.
fn is_current(view: &View, template: Revision, loaded: &Inputs) -> bool {
    let index = |service| view.service_index.get(service).map_or(Revision::ZERO, |index| index.revision);
    loaded.template == template && loaded.services.iter().all(|(service, revision)| index(service) == *revision)
}

/// The state of a template on a node. `template`: the revision of its record.
pub(crate) fn template_state(view: &View, template: Revision, status: &observed::Template) -> TemplateState {
    match (&status.problem, &status.written, &status.loaded) {
        (Some(_), _, _) => TemplateState::Refused,
        (None, Some(written), Some(loaded)) if written.digest == loaded.digest => {
            if is_current(view, template, &loaded.inputs) { TemplateState::Loaded } else { TemplateState::Changing }
        }
        (None, Some(_), _) => TemplateState::Written,
        (None, None, _) => TemplateState::Waiting,
    }
}

fn templates(view: &View) -> Vec<TemplateStatus> {
    let mut all = Vec::new();
    for (name, template) in &view.templates {
        let of = view.template_status.iter().filter(|((template, _), _)| template == name);
        let before = all.len();
        all.extend(of.map(|((name, node), status)| {
            let state = template_state(view, template.revision, status);
            TemplateStatus {
                name: name.clone(),
                node: Some(node.clone()),
                state,
                digest: status.written.as_ref().map(|written| written.digest.short()),
                since: status.loaded.as_ref().or(status.written.as_ref()).map(|set| set.at),
                problem: status.problem.as_ref().map(|problem| problem.reason.clone()),
            }
        }));
        if all.len() == before {
            let state = TemplateState::Waiting;
            all.push(TemplateStatus {
                name: name.clone(),
                node: None,
                state,
                digest: None,
                since: None,
                problem: None,
            });
        }
    }
    all
}
