//! The rules of iptables that close the ports of sandboxes, and of groups that are not `public`. Design: `docs/design/0076-sandbox.md`.
//!
//! The first packet of a connection gets a mark: [`outgoing`] for the calls of an app, and [`incoming`] for calls to it.
//! [`verdict`] enforces the marks. Calls to the outside and the connections of other programs get no mark.

mod hooks;
mod incoming;
mod outgoing;
mod tunnels;
mod verdict;
mod writer;

pub(crate) use tunnels::tunnel_ports;
pub(crate) use writer::SandboxInputs;

use super::chains::Rules;
use super::family::IpFamily;
use std::collections::BTreeSet;
use writer::RuleWriter;

impl SandboxInputs<'_> {
    /// `id`: that of the chains. `tunnel_ports`: see [`tunnel_ports`].
    pub(crate) fn rules(&self, id: &str, family: IpFamily, tunnel_ports: &BTreeSet<u16>) -> Rules {
        let writer = RuleWriter {
            id,
            family,
            inputs: self,
            tunnel_ports,
            apps: self.sandboxes.apps(),
            ports: self.sandboxes.ports(),
        };
        Rules([writer.hooks(), writer.outgoing(), writer.incoming(), verdict::chains()].concat())
    }
}
