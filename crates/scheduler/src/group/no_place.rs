//! Why an instance fits on no node.

use regrow_model::spec::Ports;
use regrow_model::{Name, Resources};

/// The instance waits, and is placed when that changes.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoPlace {
    #[error("there is no node")]
    NoNode,
    #[error("no node matches its `placement.nodes`: {}", .0.join(", "))]
    NoMatch(Vec<String>),
    #[error("every node that it may use is drained")]
    AllDrained,
    #[error("node {0} is not in the private network yet: see `regrow explain node/{0}`")]
    OutsideNetwork(Name),
    /// With the error of the first node's Docker.
    #[error("no node can run containers: {0}")]
    NoDocker(String),
    #[error("no node has room for its `needs` of {needs}: {roomiest} has {free} left")]
    NoRoom { needs: Resources, roomiest: Name, free: Resources },
    #[error("port {0} is taken on every node")]
    PortTaken(u16),
    #[error("no port of {0} is free on any node")]
    NoFreePort(Ports),
    #[error("no other port of {ports} is free on {node}")]
    NoOtherPort { ports: Ports, node: Name },
}
