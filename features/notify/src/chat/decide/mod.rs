//! Commands in chat: what somebody has typed, whether it is allowed, and what a button approves.
//!
//! **Flow.** [`slack::request`] reads a payload as a [`Request`]. [`authorize`] parses its text as a [`Command`], and applies
//! the role and the limits of user and channel. A dangerous [`Change`] becomes a [`Proposal`], which has the digest of its
//! [`Preview`]. [`Proposal::authorize`] and [`Proposal::check`] decide about a click.
//!
//! **Guarantees.** Roles mean what they mean for tokens and logins: [`regrow_control::access::decide`] is asked. Users who are not in
//! the spec learn nothing about the cluster.
//!
//! Why so: `docs/design/0062-notifications.md`.

mod approval;
mod arguments;
mod command;
mod policy;
mod request;
pub mod slack;
#[cfg(test)]
mod tests;

pub use approval::{Preview, Proposal};
pub use command::{Change, Command, help};
pub use policy::{Refusal, authorize, identity};
pub use request::{Choice, Input, Request};
