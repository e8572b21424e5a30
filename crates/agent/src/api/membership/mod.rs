//! Members, user events, queries and gossip keys: what the APIs can ask of the agent, in the types of `regrow_gossip`.

pub mod http;
pub mod wire;

use regrow_api::BoxFuture;
use regrow_gossip::{CommandError, Coordinate, Event, Input, KeyOp, KeyReport, Member, QueryRequest, Stats};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::{broadcast, mpsc};

/// Events kept for a slow reader. It loses older ones, and learns how many.
pub const EVENTS_KEPT: usize = 4_096;

/// An event of the membership, with its time.
#[derive(Clone, Debug)]
pub struct TimedEvent {
    /// Its time, by the wall clock.
    pub at: SystemTime,
    /// The event.
    pub event: Event,
}

/// The result of a join. It succeeded if at least one address did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinResult {
    /// Addresses at which a member answered.
    pub joined: Vec<String>,
    /// Addresses that failed, and why.
    pub failed: Vec<(String, String)>,
}

/// A response to a query, in the order of arrival. The channel ends when the query is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryAnswer {
    /// A member has received the query.
    Ack {
        /// Its name.
        from: String,
    },
    /// A member has replied.
    Reply {
        /// Its name.
        from: String,
        /// The payload of its reply.
        payload: Vec<u8>,
    },
}

/// All members at one moment.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberList {
    /// The name of this agent.
    pub name: String,
    /// Every known member, this agent included, sorted by name.
    pub members: Vec<Member>,
    /// Statistics of gossip.
    pub stats: Stats,
    /// Whether messages are encrypted.
    pub encrypted: bool,
}

/// Why a request failed. Nothing was done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Gossip refused the request: the caller's fault.
    #[error(transparent)]
    Refused(#[from] CommandError),
    /// Gossip is off, or the agent is stopping.
    #[error("{0}")]
    Unavailable(String),
}

/// The membership as the APIs use it.
pub trait Membership: Send + Sync + 'static {
    /// All members.
    fn member_list(&self) -> BoxFuture<'_, Result<MemberList, MembershipError>>;
    /// A member's network coordinate, which estimates round-trip times; `None`: it is not known.
    fn coordinate(&self, name: String) -> BoxFuture<'_, Result<Option<Coordinate>, MembershipError>>;
    /// Passes an input to gossip: a user event, tags, a reply, a force-leave.
    fn command(&self, input: Input) -> BoxFuture<'_, Result<(), MembershipError>>;
    /// Joins the cluster by the addresses of members, as `host[:port]`. Also works after a leave.
    fn join(
        &self,
        addresses: Vec<String>,
        ignore_old_events: bool,
    ) -> BoxFuture<'_, Result<JoinResult, MembershipError>>;
    /// Leaves the cluster; returns when that is done.
    fn leave(&self) -> BoxFuture<'_, Result<(), MembershipError>>;
    /// Sends a query to the cluster. Its implementation chooses `request.token`.
    fn query(&self, request: QueryRequest) -> BoxFuture<'_, Result<mpsc::Receiver<QueryAnswer>, MembershipError>>;
    /// Changes or lists the gossip keys of the whole cluster.
    fn keys(&self, op: KeyOp, relay_factor: u8) -> BoxFuture<'_, Result<KeyReport, MembershipError>>;
    /// Events from now on.
    fn events(&self) -> broadcast::Receiver<Arc<TimedEvent>>;
    /// Lines of the agent's log from now on, with their level.
    fn log(&self) -> broadcast::Receiver<Arc<(tracing::Level, String)>>;
    /// Duration of a query without a timeout, by the number of members that are alive.
    fn query_timeout(&self, living: usize) -> Duration {
        // Serf's formula: 16 gossip intervals of 200 ms for each digit of the cluster's size.
        let digits = ((living + 1) as f64).log10().ceil().max(1.0);
        Duration::from_millis(200 * 16).mul_f64(digits)
    }
}
