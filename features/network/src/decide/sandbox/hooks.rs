//! The chains that see all packets of the node. They find the sandbox that has sent a packet, and pass on only its packets.

use super::verdict::ANY_MARK;
use super::writer::{ChainName, RuleWriter, sent_by};
use crate::decide::chains::Chain;
use regrow_model::sandbox::{BRIDGE_PREFIX, COMMON_GROUP_ID, bridge_prefix};

/// Conntrack also calls an old connection new when it has lost its entry, and may then confuse the two ends.
const SKIP_AFTER_HANDSHAKE: &str = "-p tcp --tcp-flags SYN NONE -j RETURN";
const SKIP_UNLESS_NEW: &str = "-m conntrack ! --ctstate NEW -j RETURN";

impl RuleWriter<'_> {
    pub(super) fn hooks(&self) -> Vec<Chain> {
        let is_sandboxed = format!("-m owner --gid-owner {COMMON_GROUP_ID} --suppl-groups");
        vec![
            Chain::new("mangle", "SENT", &["OUTPUT"], vec![self.go_to(ChainName::Process, &is_sandboxed)]),
            ChainName::Process.chain(self.sent_by_processes()),
            Chain::new("mangle", "RECEIVED", &["INPUT", "FORWARD"], self.received()),
        ]
    }

    fn sent_by_processes(&self) -> Vec<String> {
        let mut rules = vec![SKIP_AFTER_HANDSHAKE.to_owned()];
        rules.extend(self.skip_tunnel_packets());
        rules.extend([
            // Such a packet can have no mark.
            "-m conntrack --ctstate INVALID,UNTRACKED -j DROP".to_owned(),
            self.go_to(ChainName::Reply, "-m conntrack --ctdir REPLY"),
            // A datagram can join the exchange that another program has just had from the same port. That has no mark.
            format!("! -p udp {SKIP_UNLESS_NEW}"),
            format!("-m connmark --mark {ANY_MARK} {SKIP_UNLESS_NEW}"),
        ]);
        rules.extend(self.apps.keys().map(|app| self.call(ChainName::of_app(app), &sent_by(app))));
        rules.push(self.call(ChainName::Target, ""));
        rules.extend(self.calls_within_an_app());
        rules
    }

    /// The packets of containers and of other machines.
    fn received(&self) -> Vec<String> {
        let mut rules = ["-i lo -j RETURN", SKIP_AFTER_HANDSHAKE, SKIP_UNLESS_NEW].map(str::to_owned).to_vec();
        let unconfined = self.containers(|container| self.inputs.sandboxes.is_unconfined(container));
        rules.extend(unconfined.iter().map(|address| format!("-s {address} -j RETURN")));

        // The address comes first: a network that is shared, or older than the sandbox, lacks the app's name.
        let mut callers = Vec::new();
        for (app, traffic) in &self.apps {
            callers.extend(self.containers_of(traffic).iter().map(|address| (app, format!("-s {address}"))));
        }
        let with_containers = self.apps.iter().filter(|(_, traffic)| !traffic.container_groups.is_empty());
        callers.extend(with_containers.map(|(app, _)| (app, format!("-i {}+", bridge_prefix(app)))));
        for (app, is_caller) in callers {
            rules.push(self.call(ChainName::of_app(app), &is_caller));
            rules.push(self.go_to(ChainName::Target, &is_caller));
        }
        rules.push(self.go_to(ChainName::Target, &format!("-i {BRIDGE_PREFIX}+")));
        rules.extend(self.calls_to_containers());
        rules.push(self.call(ChainName::Closed, ""));
        rules.push(self.deny_routed_strangers());
        rules
    }
}
