//! Errors of cluster changes.

use std::time::Duration;

use regrow_redis_client::address::Address;
use regrow_redis_client::connection;

use crate::slot::Slot;
use crate::topology::{BadNodes, NodeId, Problem};

/// A server that cannot take part, and why.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Unfit {
    /// The server.
    pub address: Address,
    /// Why.
    pub why: String,
}

/// An error during a cluster change.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    /// A request to one server failed; the source says whether the cluster was changed.
    #[error(transparent)]
    Server(#[from] connection::Error),
    /// A server answers with a list of nodes that cannot be read. Nothing was changed.
    #[error("the list of nodes of {address} cannot be read")]
    Nodes {
        /// The server.
        address: Address,
        /// The parse error.
        source: BadNodes,
    },
    /// None of the addresses leads to a cluster. Nothing was changed.
    #[error("no node of the cluster can be reached: {}", join(.0))]
    Unreachable(Vec<Unfit>),
    /// Servers that a cluster cannot take in. Nothing was changed.
    #[error("{} server(s) cannot take part: {}", .0.len(), join(.0))]
    Unfit(Vec<Unfit>),
    /// The commands were accepted, but the nodes do not agree within the deadline.
    #[error("the nodes do not agree after {after:?}: {}", .problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("; "))]
    NotSettled {
        /// The deadline.
        after: Duration,
        /// The problems left at the deadline; empty when all nodes agree, but not on the requested state.
        problems: Vec<Problem>,
    },
    /// Nodes that answer us do not reach each other within the deadline.
    #[error("the servers answer here, but not each other: after {after:?} these ports for the cluster are not reached by all other servers: {}", some(.ports))]
    Apart {
        /// The deadline.
        after: Duration,
        /// The hosts, with the ports by which other nodes talk to them.
        ports: Vec<Address>,
    },
    /// Keys lie in a database that the node that shall get them does not have. Nothing was changed.
    #[error("{from} has keys in database {db}, which {to} does not have")]
    NoDatabase {
        /// Where keys lie.
        from: Address,
        /// Where they should go.
        to: Address,
        /// The database.
        db: u32,
    },
    /// A replica does not get its data within the deadline.
    #[error("the replica {replica} is not in step with its master after {after:?}")]
    NotInStep {
        /// The replica.
        replica: Address,
        /// The deadline.
        after: Duration,
    },
    /// A node that the picture does not hold; the caller's fault.
    #[error("node {0} is not among those that answered")]
    NoNode(NodeId),
    /// Keys of a slot cannot be brought over. The slot stays open; the source serves what is still there.
    #[error("slot {slot} is stuck half-way from {from} to {to}: {why}")]
    Stuck {
        /// The slot.
        slot: Slot,
        /// Where keys remain.
        from: Address,
        /// Where they should go.
        to: Address,
        /// The last refusal.
        why: String,
    },
}

impl AdminError {
    /// The first word of a server's refusal.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Server(error) => error.code(),
            _ => None,
        }
    }
}

/// Addresses named in a message.
const NAMED_MAX: usize = 8;

fn some(list: &[Address]) -> String {
    let mut text = list.iter().take(NAMED_MAX).map(Address::to_string).collect::<Vec<_>>().join(", ");
    if list.len() > NAMED_MAX {
        text += &format!(" and {} more", list.len() - NAMED_MAX);
    }
    text
}

fn join(list: &[Unfit]) -> String {
    list.iter().map(|one| format!("{} ({})", one.address, one.why)).collect::<Vec<_>>().join(", ")
}
