//! `regrow shell`: a terminal or one command with the files or image, environment, secrets and user of a group. Jobs with `in`
//! use it too.
//!
//! **Flow.** The command sends one request whose body and response are streams of frames. The agent chooses a node
//! (`scheduler::group::one_off`), and starts the command (`node::one_off`) or passes the frames on to that node's agent.
//!
//! **Guarantees.** The command is killed when its client is gone or silent, or its credentials end. Neither side keeps more
//! than a window of input or output. Design: `docs/design/0071-shell.md`.

// The client uses only a part of the shared modules.
#![cfg_attr(not(feature = "agent"), allow(dead_code))]

#[cfg(feature = "agent")]
mod api;
/// `regrow shell`.
pub mod cli;
pub mod frame;
#[cfg(feature = "agent")]
mod masking;
#[cfg(feature = "agent")]
mod session;
#[cfg(feature = "agent")]
mod start;

#[cfg(feature = "agent")]
pub use start::start;
