//! The APIs that an agent serves. This crate knows wire formats and decides nothing.
//!
//! - [`Listener`]: where connections come in; [`access`]: who the caller is, and what it may do.
//! - [`http`]: connections over HTTP/1.1, HTTP/2 and gRPC.
//! - [`mount`]: HTTP APIs beside each other on one listener.
//! - [`agent`]: status, plans, changes and events.
//! - [`deploy`]: deploys from git, and the webhooks of forges.
//! - [`docker`]: images, and the state of Docker on each node.
//! - `cache`: the results of builds, as Bazel's remote cache.
//! - [`Doctor`]: what is wrong on each node and between nodes.
//! - [`page`]: the web page; [`login`]: sessions; [`scripts`]: CGI.
//! - [`jobs`]: jobs and their runs.
//! - [`notify`]: notification targets; [`chat`]: Slack's Events API.
//! - [`secrets`]: setting secrets, and changing the master key.
//! - [`Metrics`]: what monitoring reads.
//! - [`membership`]: members, events, queries and keys over HTTP; [`serf`]: the same as Serf's RPC.
//! - [`registry`]: registered services; [`consul`]: Consul's HTTP API; [`dns`]: the services as names.
//! - [`etcd`]: the store as an etcd member.
//! - [`wire`]: the types that travel between the command line and the agent.

pub mod access;
pub mod agent;
pub mod docker;
pub mod doctor;
pub mod http;
pub mod json;
pub mod listener;
pub mod membership;
pub mod metrics;
pub mod mount;
pub mod pools;
pub mod secrets;
pub mod signature;
pub mod wire;

pub use agent::{Agent, AgentError, BoxFuture, Lines, OutputOf};
pub use doctor::Doctor;
pub use listener::{DnsListener, Listener};
pub use metrics::Metrics;

/// What the backend of an API answers.
pub type Answer<'a, T> = BoxFuture<'a, Result<T, AgentError>>;
