//! The planners, one folder a noun.
//!
//! Each is a pure function of the view and the time, and leaves no choice to whoever carries its plan out. What must be
//! remembered is a record. The reconciler caches plans, so a planner that reads another kind of record needs a line in
//! `reconcile::scope`, and one that compares a time with now asks for a recheck.

pub mod app;
pub mod backup;
pub mod canary;
pub mod condition;
pub mod data;
pub mod data_backup;
pub mod database;
pub mod group;
pub mod image;
pub mod instance;
pub mod job;
pub mod machines;
pub mod member;
pub mod network;
pub mod pool;
pub mod registry;
pub(crate) mod release_files;
mod roster;
pub mod route;
pub mod secret;
pub mod service;
pub mod store;
pub mod template;
pub(crate) mod unknown;

pub(crate) use roster::{Member, Roster};

use regrow_model::duration::Span;
use regrow_model::key::Change;
use regrow_model::process::Exit;
use regrow_model::{Action, CauseId, Planned, Ref};
use std::time::Duration;

/// A plan's line that writes records: nothing is disturbed and nothing is told until the caller adds it.
fn record(object: Ref, changes: Vec<Change>, why: impl Into<String>, cause: &CauseId) -> Planned {
    Planned {
        object,
        action: Action::Record { changes },
        why: why.into(),
        cause: cause.clone(),
        disrupts: None,
        given: Vec::new(),
        intent: Vec::new(),
        events: Vec::new(),
    }
}

/// A span of time as people say it: milliseconds only below ten seconds.
pub fn span(length: Duration) -> Span {
    if length < Duration::from_secs(10) {
        Span(Duration::from_millis(u64::try_from(length.as_millis()).unwrap_or(u64::MAX)))
    } else {
        Span(Duration::from_secs(length.as_secs()))
    }
}

/// How a process ended that nobody had asked to, with a hint where there is one.
pub(crate) fn unasked(exit: &Exit) -> String {
    format!("{exit}{}", hint(exit))
}

/// What to do about a program that ends by itself and says that all went well: as a rule it has gone into the background,
/// and what it left there was ended with it.
pub(crate) fn hint(exit: &Exit) -> &'static str {
    match (exit.signal, exit.code) {
        (None, Some(0)) if exit.reason.is_none() => ": a program must stay in the foreground, not go on as a daemon",
        _ => "",
    }
}

/// How a process ended, as what is said of it: `was killed by SIGKILL`, `exited with code 1`.
pub(crate) fn ending(exit: &Exit) -> String {
    match (exit.signal, exit.code) {
        (Some(_), _) => format!("was {exit}"),
        (None, Some(_)) => exit.to_string(),
        (None, None) => format!("is {exit}"),
    }
}
