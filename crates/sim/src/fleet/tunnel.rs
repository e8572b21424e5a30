//! The private network, which is turned on and off in the middle of all troubles. Two nodes have a handshake when each knows
//! the other's key and their link carries both ways.

use super::{Fleet, REPORT, Rule};
use regrow_control::reconcile::{Command, Input};
use regrow_model::desired::Assignment;
use regrow_model::tunnel::{Tunnel, TunnelState};
use regrow_model::{InstanceId, Name, View};
use regrow_scheduler::network;

impl Fleet<'_> {
    /// Asks a node for the opposite of what the store has. The request may be lost.
    pub(super) fn switch_network(&mut self, host: usize) {
        let mut resolved = self.generator.resolved();
        let private = network::settings(self.store.truth()).is_none();
        resolved.spec.network.private = Some(private);
        self.note(|| format!("--- n{} is asked for `private: {private}`", host + 1));
        let command = Box::new(Command::Apply(Box::new(resolved)));
        self.tell(host, self.hosts[host].life, Input::Asked { ticket: REPORT, command });
    }

    pub(super) fn report_tunnel(&mut self, host: usize) {
        let one = &self.hosts[host];
        let Some(view) = self.view_of(host).filter(|_| self.network.store[host]) else { return };
        let own = view.tunnels.get(&one.name);
        let state = (own.is_some() || network::settings(view).is_some()).then(|| {
            let others = (0..self.hosts.len()).filter(|other| *other != host && self.has_handshake(host, *other));
            let reached = others.filter(|_| own.is_some_and(|own| !own.is_active));
            TunnelState {
                key: format!("{host}{}=", "A".repeat(42)).parse().ok(),
                reached: reached.map(|other| self.hosts[other].name.clone()).collect(),
                ..TunnelState::default()
            }
        });
        if view.tunnel_states.get(&one.name).map(|recorded| &**recorded) != state.as_ref() {
            let (life, command) = (one.life, Box::new(Command::Tunnel(one.name.clone(), state)));
            self.tell(host, life, Input::Asked { ticket: REPORT, command });
        }
    }

    pub(super) fn view_of(&self, host: usize) -> Option<&View> {
        self.hosts[host].agent.as_ref().filter(|_| !self.hosts[host].paused).map(|agent| agent.view())
    }

    fn has_handshake(&self, one: usize, other: usize) -> bool {
        let knows =
            |host, peer: usize| self.view_of(host).is_some_and(|it| it.tunnels.contains_key(&self.hosts[peer].name));
        self.network.both_ways(one, other) && knows(one, other) && knows(other, one)
    }

    /// Judges a node's place in the network. See [`Rule::Private`].
    pub(super) fn judge_tunnel(&mut self, node: &Name, next: &Tunnel) {
        let mut others = self.store.truth().tunnels.iter().filter(|(other, _)| *other != node);
        if let Some((other, _)) = others.find(|(_, it)| it.address == next.address) {
            self.breaks(Rule::Private, format!("{node} gets {}, which {other} has", next.address));
        }
    }

    /// Judges where an instance is to listen.
    pub(super) fn judge_listener(&mut self, id: &InstanceId, next: &Assignment) {
        let truth = self.store.truth();
        let is_new = truth.assignments.get(id).is_none_or(|before| before.incarnation != next.incarnation);
        let Some(address) = next.workload.connectivity().private_address.filter(|_| is_new) else { return };
        let is_own = truth.tunnels.get(&next.node).is_some_and(|it| it.is_active && it.address == address);
        self.tally.private_starts += 1;
        if !is_own {
            self.breaks(Rule::Private, format!("{id} is to listen on {address}, which {} does not have", next.node));
        }
    }

    /// Whether all nodes and instances are in the private network, or all are out of it, as the spec says.
    pub(super) fn is_network_whole(&self) -> Result<(), String> {
        let truth = self.store.truth();
        let is_on = network::settings(truth).is_some();
        let is_in = |node| truth.tunnels.get(node).map(|it| it.is_active);
        if let Some(host) = self.hosts.iter().find(|host| is_in(&host.name) != is_on.then_some(true)) {
            return Err(format!("`private` is {is_on}, and the tunnel of {} is not", host.name));
        }
        match truth.assignments.iter().find(|(_, it)| it.workload.connectivity().private_address.is_some() != is_on) {
            Some((id, _)) => Err(format!("`private` is {is_on}, and {id} has not moved")),
            None => Ok(()),
        }
    }
}
