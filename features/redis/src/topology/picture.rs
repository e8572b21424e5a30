//! The views of all nodes, side by side.

use std::collections::BTreeMap;

use regrow_redis_client::address::Address;

use crate::slot::Slot;
use crate::slot_set::SlotSet;

use super::node::{Node, NodeId, View};

/// A node that others know but that did not answer us.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Unheard {
    /// Where it should be.
    pub address: Address,
    /// Why there is no view of it.
    pub why: String,
}

/// A cluster: what each node that answered says, and the nodes that did not answer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Picture {
    /// The views, by the name of the node asked.
    pub views: BTreeMap<NodeId, View>,
    /// Known to somebody, silent to us.
    pub unheard: BTreeMap<NodeId, Unheard>,
}

impl Picture {
    /// Each node as it describes itself; nodes that did not answer are left out.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.views.values().map(View::myself)
    }

    /// A node as it describes itself.
    pub fn node(&self, id: &NodeId) -> Option<&Node> {
        self.views.get(id).map(View::myself)
    }

    /// Where one node reaches another: the address that the cluster knows, which need not be the one that we reach it by.
    /// `None`: nobody knows it yet.
    pub fn way(&self, from: &NodeId, to: &NodeId) -> Option<&Address> {
        let by_itself = self.node(to).filter(|node| node.placed);
        let seen = |view: &'_ View| view.nodes.get(to).is_some_and(|node| node.placed && !node.flags.noaddr);
        let known =
            self.views.get(from).filter(|view| seen(view)).or_else(|| self.views.values().find(|view| seen(view)));
        known.and_then(|view| view.nodes.get(to)).or(by_itself).map(|node| &node.address)
    }

    /// The ports for other nodes of those that answer us, and that some other node does not reach.
    pub fn unmet(&self) -> Vec<Address> {
        let strange = |peer: &&Node| {
            let met = |view: &View| view.nodes.get(&peer.id).is_some_and(|seen| !seen.flags.handshake);
            !self.views.values().all(met)
        };
        self.nodes().filter(strange).map(|node| Address::new(node.address.host.clone(), node.bus_port)).collect()
    }

    /// The masters that answered, in order of name.
    pub fn masters(&self) -> impl Iterator<Item = &Node> {
        self.nodes().filter(|node| node.flags.master)
    }

    /// The replicas of a master that answered.
    pub fn replicas<'a>(&'a self, master: &'a NodeId) -> impl Iterator<Item = &'a Node> {
        self.nodes().filter(move |node| node.master.as_ref() == Some(master))
    }

    /// The masters that claim a slot in their own views; more than one only while a conflict is being settled.
    pub fn owners(&self, slot: Slot) -> impl Iterator<Item = &Node> {
        self.masters().filter(move |node| node.slots.contains(slot))
    }

    /// The slots that some master that answered serves.
    pub fn covered(&self) -> SlotSet {
        self.masters().fold(SlotSet::new(), |covered, node| covered.union(&node.slots))
    }

    /// Finds a node by its name, the start of its name (four digits or more), or its address. `Err`: the names of all
    /// that fit, when there is not exactly one.
    pub fn find(&self, text: &str) -> Result<&Node, Vec<String>> {
        let fits =
            |node: &&Node| node.address.to_string() == text || (text.len() >= 4 && node.id.as_str().starts_with(text));
        let found: Vec<&Node> = self.nodes().filter(fits).collect();
        match found.as_slice() {
            [node] => Ok(node),
            several => Err(several.iter().map(|node| format!("{} ({})", node.id, node.address)).collect()),
        }
    }
}
