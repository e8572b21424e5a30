//! A container that runs learns of the groups that were added and removed since its start.

use super::leave;
use super::turn::Turn;
use crate::network::Addresses;
use crate::roster::Member;
use regrow_model::desired::Assignment;
use regrow_model::{Name, Workload};
use std::collections::{BTreeMap, BTreeSet};

impl Turn<'_, '_> {
    /// A name stays while its service does: a program that has resolved it must not reach something else.
    pub(super) fn update_names(&mut self, members: &[&Member<'_>]) {
        let (view, mut by_node) = (self.cluster.view, BTreeMap::<&Name, _>::new());
        for member in members.iter().filter(|member| member.assignment.version == self.target.version) {
            let (node, Workload::Docker(container)) = (&member.assignment.node, &member.assignment.workload) else {
                continue;
            };
            let names = by_node
                .entry(node)
                .or_insert_with(|| Addresses::on(view, node).names(self.name, &self.target.group.spec));
            let mut connectivity = container.connectivity.clone();
            for (address, link) in &names.links {
                connectivity.links.entry(*address).or_insert_with(|| link.clone()).merge(link);
            }
            let live = connectivity.links.iter().filter(|(_, link)| view.services.contains_key(&link.service));
            let live: BTreeSet<_> = live.flat_map(|(address, link)| link.addresses(*address)).collect();
            connectivity.hosts.retain(|_, address| live.contains(address));
            names
                .hosts
                .iter()
                .for_each(|(host, address)| _ = connectivity.hosts.entry(host.clone()).or_insert(*address));
            // An agent that lacks its record has not said whether it can serve them.
            if connectivity != container.connectivity && view.nodes.contains_key(node) {
                let workload = Workload::Docker(Box::new(regrow_model::container::Container {
                    connectivity,
                    ..*container.clone()
                }));
                let next = Assignment { workload, ..Assignment::clone(member.assignment) };
                self.cluster.plan.actions.push(leave::put(member, next, format!("{} gets new names", member.id)));
            }
        }
    }
}
