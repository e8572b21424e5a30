//! A release that removes an exception of its `firewall`.
//!
//! Old and new instances have the same user, so a node allows the exceptions of both until the last old one has stopped.

use super::deploy::Deploy;
use regrow_model::Kind;
use regrow_model::app::Release;
use regrow_model::spec::{Firewall, Ports};
use regrow_plan::Difference;
use std::collections::BTreeSet;

impl Deploy<'_> {
    pub(super) fn warn_of_narrowed_firewall(self, release: &Release, differences: &mut [Difference]) {
        let is_group = |difference: &&mut Difference| difference.object.kind == Kind::Group;
        let Some(difference) = differences.iter_mut().rfind(is_group) else { return };
        difference.narrowed_firewall = self.narrowed_firewall(release).into_iter().map(str::to_owned).collect();
    }

    /// The keys of `firewall` that allow less in a release.
    pub(super) fn narrowed_firewall(self, release: &Release) -> Vec<&'static str> {
        let Some((old, new)) = firewall_of(self.current()).zip(firewall_of(release)) else { return Vec::new() };
        let keys = [
            ("node_ports", !covers(&new.node_ports, &old.node_ports)),
            ("public_ports", !covers(&new.public_ports, &old.public_ports)),
            ("metadata", old.metadata && !new.metadata),
        ];
        keys.into_iter().filter(|(_, is_narrowed)| *is_narrowed).map(|(key, _)| key).collect()
    }
}

fn firewall_of(release: &Release) -> Option<&Firewall> {
    release.own_groups().find_map(|(_, group)| Some(&group.app_sandbox.as_ref()?.firewall))
}

fn covers(new: &BTreeSet<Ports>, old: &BTreeSet<Ports>) -> bool {
    old.iter().all(|old| new.iter().any(|new| new.first <= old.first && old.last <= new.last))
}
