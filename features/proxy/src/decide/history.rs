//! The traffic of routes over up to a week, in steps of whole minutes.

use super::traffic::Counts;
use regrow_model::{Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The minutes that each node keeps of each route.
pub const HISTORY_MINUTES: u64 = 7 * 24 * 60;
pub(crate) const MINUTE_MS: u64 = 60_000;

/// A span of time in equal steps.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Window {
    /// Its start, in minutes since the Unix epoch.
    pub first_minute: u64,
    /// The length of a step.
    pub step_minutes: u16,
    /// The number of its steps.
    pub steps: u16,
}

/// Which traffic is wanted.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct HistoryRequest {
    /// Their traffic is summed up.
    pub routes: Vec<Name>,
    /// Its time.
    pub window: Window,
}

/// The traffic in a [`Window`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct History {
    /// For each step, the oldest first.
    pub steps: Vec<Counts>,
    /// The nodes that are not in the sum, and why.
    pub missing: BTreeMap<Name, String>,
}

impl Window {
    /// The steps up to the one that has `now`. They start at multiples of their length, so a chart does not jitter.
    pub fn until(now: Time, step_minutes: u16, steps: u16) -> Window {
        let length = u64::from(step_minutes.max(1));
        let end = (now.0 / MINUTE_MS / length + 1) * length;
        Window { first_minute: end.saturating_sub(length * u64::from(steps)), step_minutes, steps }
    }

    /// The start of a step. That of the step after the last is the window's end.
    pub fn start_of(self, step: usize) -> Time {
        Time((self.first_minute + step as u64 * u64::from(self.step_minutes)) * MINUTE_MS)
    }

    pub(crate) fn step_of(self, minute: u64) -> Option<usize> {
        let step = minute.checked_sub(self.first_minute)?.checked_div(self.step_minutes.into())?;
        (step < self.steps.into()).then_some(step as usize)
    }
}

impl History {
    pub(crate) fn empty(window: Window) -> History {
        History { steps: vec![Counts::default(); window.steps.into()], missing: BTreeMap::new() }
    }

    /// A minute outside the window is ignored.
    pub(crate) fn count(&mut self, window: Window, minute: u64, counts: &Counts) {
        if let Some(step) = window.step_of(minute) {
            self.steps[step] += counts;
        }
    }

    pub(crate) fn add(&mut self, other: History) {
        self.steps.iter_mut().zip(other.steps).for_each(|(sum, counts)| *sum += &counts);
    }
}
