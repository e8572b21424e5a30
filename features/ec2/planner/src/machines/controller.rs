//! The leader's state machine for one group.

use super::calls::{self, Pacer};
use super::cloud::{Call, CloudError, Reply};
use super::cloud_view::CloudView;
use super::group_view::GroupView;
use super::request::Update;
use super::round::Round;
use super::{launch, lifecycle, observe, retire, scaling};
use regrow_model::Time;
use regrow_model::machines::MachineGroupState;

/// Decides for one group. All that it remembers can be asked again, so a new one continues where another stopped.
#[derive(Debug, Default)]
pub struct Controller {
    answers: Vec<observe::Answer>,
    seen: CloudView,
    pacer: Pacer,
}

impl Controller {
    /// One round. `None`: nothing changes. If the update cannot be committed, the answers that led to it are asked for again.
    pub fn decide(&mut self, facts: &GroupView, now: Time) -> Option<Update> {
        let mut round = Round::begin(facts, now)?;
        if round.is_new_spec() {
            self.pacer.ask_again();
            self.seen.forget_settings();
        }
        for answer in std::mem::take(&mut self.answers) {
            observe::take(&mut round, &mut self.seen, answer);
        }
        observe::record_zones(&mut round, &self.seen);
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
