//! Why something is as it is: `regrow explain`.
//!
//! Flow: what the records say of the object now, the chains of causes that it was last part of with every event of
//! them, and what the rules hold back that has to do with it. Nothing is guessed: each line is a record, an event or a
//! line of a plan.
//!
//! Caveat: events are kept up to a number; a chain whose events are gone is shown as far as it is left.

mod cloud;
mod explanation;
mod route;
mod state;
mod text;

pub use explanation::{Explanation, Step};

use crate::features;
use regrow_model::plan::Held;
use regrow_model::{CauseId, Kind, Ref, Time, View};
use std::collections::BTreeSet;

/// Newest chains of causes that are shown.
pub const CHAINS_MAX: usize = 3;
/// Newest events that are shown.
pub const STEPS_MAX: usize = 50;

/// Explains an object, whether it is there or not.
///
/// `held`: what the last plans hold back.
pub fn explain(view: &View, held: &[Held], object: &Ref, now: Time) -> Explanation {
    let (state, events) = (state::of(view, object, now), &view.events);
    let concerned: BTreeSet<Ref> = state.parts.iter().cloned().chain([object.clone()]).collect();
    let whole = object.kind == Kind::Cluster;
    let waiting = held.iter().filter(|held| whole || concerned.contains(&held.object));
    let about = events.iter().map(|(_, event)| event).filter(|event| whole || concerned.contains(&event.object));
    let mut causes: Vec<&CauseId> = state.cause.iter().collect();
    for event in about.rev() {
        if !causes.contains(&&event.cause) {
            causes.push(&event.cause);
        }
        if causes.len() >= CHAINS_MAX {
            break;
        }
    }
    // One change of a group moves all its instances; what became of the others explains nothing of this one.
    let is_sibling = |other: &Ref| object.kind == Kind::Instance && other.kind == Kind::Instance && other != object;
    let mut chain: Vec<Step> = events
        .iter()
        .rev()
        .filter(|(_, event)| causes.contains(&&event.cause) && !is_sibling(&event.object))
        .take(STEPS_MAX)
        .map(|(_, event)| Step {
            at: event.at,
            object: event.object.clone(),
            kind: event.kind,
            message: event.message.clone(),
            detail: event.detail.clone(),
            cause: event.cause.clone(),
        })
        .collect();
    chain.reverse();
    let waiting = waiting.map(|held| text::held(held, now)).collect();
    let lines = [problems(view, object, now), state.lines].concat();
    Explanation { object: object.clone(), summary: state.summary, now: lines, chain, waiting }
}

/// The problems of an object that its state does not show. The cluster has those of all objects.
fn problems(view: &View, object: &Ref, now: Time) -> Vec<String> {
    let lines = features::problems(view, now).into_iter().filter_map(|problem| {
        let hint = problem.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
        let line = format!("{}: {}{hint}", problem.kind.label()?, problem.reason);
        if problem.object == *object {
            return Some(line);
        }
        (object.kind == Kind::Cluster).then(|| format!("{} {line}", problem.object))
    });
    lines.collect()
}

#[cfg(test)]
mod tests;
