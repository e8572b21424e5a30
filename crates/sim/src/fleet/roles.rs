//! A database that elects its primary through the store, as Patroni does, and an operator who keeps updating it.

use super::{Fleet, Rule, Step};
use crate::spec_generator::name;
use crate::timeline::BEGIN;
use regrow_control::apply;
use regrow_control::reconcile::{Command, Input};
use regrow_model::desired::Goal;
use regrow_model::key::{Change, Record};
use regrow_model::observed::{Moment, Role};
use regrow_model::plan::CheckTarget;
use regrow_model::primary::PrimaryState;
use regrow_model::spec::{Check, CheckKind};
use regrow_model::{InstanceId, Name, Observation, Time, View};
use regrow_plan::Transaction;
use regrow_scheduler::instance::{self, Wanted};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) const NODES: usize = 5;
const SIZE: u32 = 3;
const GROUP: &str = "db";
const ROUND: Duration = Duration::from_millis(500);
/// The time from the primary's last contact with the store to an election.
const PRIMARY_LEASE: Duration = Duration::from_secs(5);
const SWITCHOVER_TIME_MAX: Duration = Duration::from_secs(20);

/// The database's own state, which Regrow sees only through checks.
#[derive(Debug, Default)]
pub(super) struct Replication {
    primary: Option<Server>,
    renewed_at: Time,
    /// The hosts and slots that have the data. A new one gets it from the primary.
    copies: BTreeSet<(usize, u32)>,
}

#[derive(Clone, Debug, PartialEq)]
struct Server {
    host: usize,
    instance: InstanceId,
    incarnation: u64,
}

impl Replication {
    /// The result of a check of a running process.
    pub(super) fn passes(&self, check: &Check, host: usize, target: &CheckTarget) -> bool {
        let server = Server { host, instance: target.instance.clone(), incarnation: target.incarnation };
        match check.kind() {
            CheckKind::Http(_) => self.primary == Some(server),
            _ => self.has_data(&server),
        }
    }

    fn has_data(&self, server: &Server) -> bool {
        self.copies.contains(&(server.host, server.instance.slot))
    }

    fn advance(&mut self, connected: &[Server], now: Time) {
        if self.primary.as_ref().is_some_and(|primary| connected.contains(primary)) {
            self.renewed_at = now;
            self.copies.extend(connected.iter().map(|server| (server.host, server.instance.slot)));
        } else if now.since(self.renewed_at) >= PRIMARY_LEASE {
            self.primary = connected.iter().find(|server| self.copies.is_empty() || self.has_data(server)).cloned();
        }
    }
}

impl Fleet<'_> {
    pub(super) fn through_failovers(&mut self, trouble: Duration) -> Result<(), (Rule, String)> {
        self.replication = Some(Replication::default());
        self.until(BEGIN.after(Duration::from_secs(5)))?;
        self.apply_new_version();
        self.replicate();
        self.until(BEGIN.after(trouble))?;
        self.clear_up();
        self.apply_new_version();
        self.until_holds(Rule::Whole, Fleet::is_replicated)
    }

    /// One round of the database, of the job server and of the operator.
    pub(super) fn replicate(&mut self) {
        self.timeline.plan(ROUND, Step::Replicate);
        let connected = self.connected_servers();
        let now = self.timeline.now();
        self.replication().advance(&connected, now);
        for server in &connected {
            let Some(agent) = &self.hosts[server.host].agent else { continue };
            for run in instance::wanted(agent.view(), agent.node()) {
                self.switch_over(server.host, run, &connected);
            }
        }
        if self.troubled && self.rng.chance(10) {
            self.apply_new_version();
        }
    }

    /// See [`Rule::Switchover`].
    pub(super) fn judge_switchovers(&mut self, host: usize, transaction: &Transaction) {
        let Some(agent) = self.hosts[host].agent.as_ref().filter(|_| self.replication.is_some()) else { return };
        for change in &transaction.changes {
            if let Change::Put(Record::Assignment(id, next)) = change
                && next.goal == Goal::Stop
                && needs_switchover(agent.view(), id, self.timeline.now())
            {
                self.broken.get_or_insert((Rule::Switchover, format!("the primary {id} is told to stop")));
            }
        }
    }

    /// See [`Rule::Rebuild`].
    pub(super) fn judge_rebuild(&mut self, id: &InstanceId, node: &Name) {
        let truth = self.store.truth();
        let Some(before) = truth.data.get(id).filter(|before| before.node != *node) else { return };
        self.tally.rebuilds += 1;
        let has_source = truth.assignments.keys().any(|other| other != id && has_role(truth, other, Role::Primary));
        let is_shared = truth.data.values().any(|data| data.node == *node);
        if truth.nodes.contains_key(&before.node) || !has_source || is_shared {
            let what =
                format!("{id} goes from {} to {node}; a primary: {has_source}; shared: {is_shared}", before.node);
            self.breaks(Rule::Rebuild, what);
        }
    }

    fn switch_over(&mut self, host: usize, run: Wanted, connected: &[Server]) {
        let is_named = |server: &&Server| run.parameters["to"].as_str() == Some(&server.instance.to_string());
        let successor = connected.iter().find(is_named).filter(|server| self.replication().has_data(server));
        let succeeded = successor.is_some() && self.rng.chance(900);
        if succeeded {
            self.replication().primary = successor.cloned();
            self.tally.switchovers += 1;
        }
        let Wanted { instance, incarnation, moment, .. } = run;
        let seen =
            Observation::Hooked { instance, incarnation, moment, succeeded, why: "its run has ended".to_owned() };
        self.tell(host, self.hosts[host].life, Input::Seen(seen));
    }

    /// The processes that run and reach the store.
    fn connected_servers(&self) -> Vec<Server> {
        let mut servers = Vec::new();
        for (host, node) in self.hosts.iter().enumerate() {
            if node.up && !node.paused && self.network.store[host] {
                let running = node.slots.iter().filter(|(_, slot)| slot.alive);
                servers.extend(running.map(|(id, slot)| Server {
                    host,
                    instance: id.clone(),
                    incarnation: slot.incarnation,
                }));
            }
        }
        servers
    }

    fn apply_new_version(&mut self) {
        let within = format!("{}s", SWITCHOVER_TIME_MAX.as_secs());
        let spec = json!({
            "cluster": "shop",
            "services": {GROUP: {"checks": [{"tcp": true}], "primary": {"http": "/primary"}}},
            "groups": {GROUP: {
                "service": GROUP,
                "size": SIZE,
                "command": ["server", self.rng.draw().to_string()],
                "data": ["tables-${SLOT}"],
                "rebuild_lost_after": "5s",
                "hooks": {"switchover": {"job": "switch", "parameters": {"to": "${SUCCESSOR}"}, "within": within}},
            }},
        });
        let spec = serde_json::from_value(spec).expect("a valid spec");
        let resolved =
            apply::with_sources("/srv", spec, &BTreeMap::new(), apply::SizeLimit::FULL).expect("no templates");
        self.note(|| "--- apply a new version".to_owned());
        self.command(&Command::Apply(Box::new(resolved))).expect("its data stays the same");
    }

    /// See [`Rule::Whole`]. All instances have one version, and the connections go to the real primary.
    fn is_replicated(&self) -> Result<(), String> {
        let truth = self.store.truth();
        let healthy = truth.assignments.keys().filter(|id| truth.is_healthy(id)).count();
        let versions = BTreeSet::from_iter(truth.assignments.values().map(|assignment| assignment.version)).len();
        if healthy != SIZE as usize || versions != 1 {
            return Err(format!("{healthy} instances are healthy, and there are {versions} versions"));
        }
        let real = self.replication.as_ref().and_then(|program| program.primary.as_ref());
        let recorded = PrimaryState::of(truth, &name(GROUP));
        if recorded != real.map(|server| PrimaryState::Confirmed(&server.instance)) {
            return Err(format!("the primary is {real:?}, and the records say {recorded:?}"));
        }
        Ok(())
    }

    fn replication(&mut self) -> &mut Replication {
        self.replication.as_mut().expect("a run with roles")
    }
}

fn has_role(view: &View, id: &InstanceId, role: Role) -> bool {
    view.is_healthy(id) && view.endpoints.of(id).any(|(_, endpoint)| endpoint.role == Some(role))
}

fn needs_switchover(view: &View, id: &InstanceId, now: Time) -> bool {
    let has_replica =
        view.assignments.iter().any(|(id, other)| other.goal == Goal::Run && has_role(view, id, Role::Replica));
    if !has_role(view, id, Role::Primary) || !has_replica {
        return false;
    }
    let assignment = &view.assignments[id];
    let has_result = view.instances[id].hooks.contains_key(&Moment::Switchover);
    match assignment.goal {
        Goal::Run => true,
        Goal::Drain => !has_result && now.since(assignment.at) < SWITCHOVER_TIME_MAX,
        Goal::Stop => false,
    }
}
