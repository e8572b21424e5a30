//! The leader's state machine for one group.

use super::calls::{self, Pacer};
use super::cloud::{Call, CloudError, Reply};
use super::nodes::NodeFacts;
use super::observe::{self, Seen};
use super::request::Update;
use super::round::Round;
use super::{launch, lifecycle, retire, scaling};
use regrow_model::machines::MachineGroupState;
use regrow_model::{Entry, Name, Time, View, desired};
use std::collections::BTreeMap;

/// What a round needs of the view.
#[derive(Clone, Debug)]
pub struct Facts {
    /// The cluster's name.
    pub cluster: Name,
    /// The group's name.
    pub group: Name,
    /// `None`: it has left the spec.
    pub wanted: Option<Entry<desired::MachineGroup>>,
    /// `None`: it is new.
    pub state: Option<Entry<MachineGroupState>>,
    /// The nodes of its machines.
    pub nodes: BTreeMap<Name, NodeFacts>,
    /// Planned changes are paused. What is lost is still replaced.
    pub is_paused: bool,
}

/// Decides for one group. All that it remembers can be asked again, so a new one continues where another stopped.
#[derive(Debug, Default)]
pub struct Controller {
    answers: Vec<observe::Answer>,
    seen: Seen,
    pacer: Pacer,
}

impl Facts {
    /// `None`: there is no such group, or the cluster is being stopped.
    pub fn of(view: &View, group: &Name, now: Time) -> Option<Facts> {
        let (wanted, state) = (view.machine_groups.get(group).cloned(), view.machine_states.get(group).cloned());
        let machines = state.iter().flat_map(|state| state.machines.keys());
        let facts = Facts {
            cluster: view.cluster.as_ref()?.name.clone(),
            group: group.clone(),
            nodes: NodeFacts::of(view, machines),
            is_paused: view.pause.as_ref().is_some_and(|pause| pause.until.is_none_or(|until| until > now)),
            wanted,
            state,
        };
        (view.halt.is_none() && (facts.wanted.is_some() || facts.state.is_some())).then_some(facts)
    }
}

impl Controller {
    /// One round. `None`: nothing changes. If the update cannot be committed, the answers that led to it are asked for again.
    pub fn decide(&mut self, facts: &Facts, now: Time) -> Option<Update> {
        let mut round = Round::begin(facts, now)?;
        if round.is_new_spec() {
            self.pacer.ask_again();
            self.seen.forget_settings();
        }
        for answer in std::mem::take(&mut self.answers) {
            observe::take(&mut round, &mut self.seen, answer);
        }
        scaling::follow(&mut round, &mut self.seen);
        lifecycle::advance(&mut round, &self.seen);
        if self.seen.listed_at.is_some() {
            retire::excess(&mut round);
            launch::missing(&mut round, &self.seen);
        }
        let needed = calls::needed(&round.state, &self.seen);
        round.forget_problems(|purpose| needed.iter().any(|call| call.purpose() == purpose));
        launch::report(&mut round);
        // The count is written once a minute, and with every other change.
        let (count, is_due) = self.pacer.count(now);
        if is_due {
            round.state.calls_last_minute = count;
        }
        let mut update = round.end(&self.seen)?;
        update.state.iter_mut().for_each(|state| state.calls_last_minute = count);
        Some(update)
    }

    /// The calls to make now for a committed state. Each must be [`answered`](Controller::answered).
    pub fn calls(&mut self, state: &MachineGroupState, now: Time) -> Vec<Call> {
        self.pacer.admit(calls::needed(state, &self.seen), state, now)
    }

    /// Takes the result of a call, for the next round.
    pub fn answered(&mut self, call: Call, result: Result<Reply, CloudError>, now: Time) {
        let failures = self.pacer.ended(&call, result.is_ok(), now);
        self.answers.push(observe::Answer { call, result, failures });
    }
}
