//! The rules of iptables that close the ports of sandboxes, and of groups that are not `public`. Design: `docs/design/0076-sandbox.md`.
//!
//! The first packet of a connection gets a mark: [`outgoing`] for the calls of an app, and [`incoming`] for calls to it.
//! [`closed`] marks the calls to instances without a sandbox.
//! [`verdict`] enforces the marks. Calls to the outside and the connections of other programs get no mark.

mod closed;
mod hooks;
mod incoming;
mod outgoing;
mod tunnels;
mod verdict;
mod writer;

pub(crate) use closed::container_bridges;
pub(crate) use tunnels::tunnel_ports;
pub(crate) use writer::{KernelState, SandboxInputs};

use super::chains::Rules;
use super::family::IpFamily;
use writer::RuleWriter;

impl SandboxInputs<'_> {
    /// `id`: that of the chains.
    pub(crate) fn rules(&self, id: &str, family: IpFamily, facts: &KernelState) -> Rules {
        let writer =
            RuleWriter { id, family, inputs: self, facts, apps: self.sandboxes.apps(), ports: self.sandboxes.ports() };
        Rules::stamped(
            [writer.hooks(), writer.outgoing(), writer.incoming(), vec![writer.closed()], verdict::chains()].concat(),
        )
    }
}
