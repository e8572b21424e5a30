//! The nouns of Regrow. Pure: no clock, no I/O, no randomness, ordered maps only.
//!
//! - What the user wants: [`spec`], stored as [`desired`] records.
//! - What came of it: [`observed`] records.
//! - Both at one revision: [`View`]. Planners read nothing else.
//! - What should happen next: [`Plan`], a list of [`Action`]s; what came of one: [`Outcome`].
//! - What happened, and why: [`Event`], tied into chains by [`CauseId`].

#[macro_use]
mod as_text;

pub mod access;
pub mod action;
pub mod app;
pub mod backup;
pub mod canary;
pub mod cause;
pub mod condition;
pub mod container;
pub mod cron;
pub mod data;
pub mod database;
pub mod definition;
pub mod desired;
pub mod digest;
mod domain;
pub mod duration;
pub mod event;
pub mod format;
pub mod image;
pub mod key;
pub mod limits;
pub mod link;
pub mod lookup;
pub mod machines;
pub mod migration;
pub mod name;
pub mod object;
pub mod observed;
pub mod outcome;
pub mod peer;
pub mod plan;
pub mod pool;
pub mod price;
pub mod primary;
pub mod process;
pub mod programs;
pub mod proxy;
pub mod records;
pub mod registry;
mod resources;
pub mod revision;
pub mod run;
pub mod sandbox;
pub mod secret;
pub mod spec;
pub mod terminal;
pub mod time;
mod timed;
pub mod tunnel;
pub mod view;
pub mod worker;
pub mod workload;

pub use action::Action;
pub use cause::CauseId;
pub use definition::Definition;
pub use digest::Digest;
pub use domain::{Domain, is_private_address};
pub use event::{Event, EventId};
pub use key::Key;
pub use name::{InstanceId, Name, NameError};
pub use object::Ref;
pub use outcome::{Found, Observation, Outcome};
pub use peer::{Peer, Peers, Standing};
pub use plan::{Held, Plan, Planned, Recorded};
pub use records::Kind;
pub use resources::Resources;
pub use revision::Revision;
pub use run::{Run, RunId};
pub use time::Time;
pub use view::{Entry, View};
pub use workload::{Handle, Workload};
