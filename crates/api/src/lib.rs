//! Listeners, authentication and mounting: what every API of an agent is served through. It has no routes of its own.
//!
//! - [`Listener`]: where connections come in; [`access`]: who the caller is, and what it may do.
//! - [`http`]: connections over HTTP/1.1, HTTP/2 and gRPC.
//! - [`mount`]: HTTP APIs beside each other on one listener.
//! - [`wire`]: the types that travel between the command line and the agent.

pub mod access;
pub mod answer;
pub mod http;
pub mod json;
pub mod listener;
pub mod mount;
pub mod openapi;
pub mod signature;
pub mod wire;

pub use answer::{AgentError, BoxFuture, Lines, OutputOf};
pub use listener::{DnsListener, Incoming, Listener};
