//! The status for callers who may not see all of it.

use super::overview::{Status, status};
use regrow_model::Name;

/// Stands for a text that its reader may not see.
pub const HIDDEN: &str = "(the reason is only shown to readers of the cluster)";

impl Status {
    /// Only some services, with the name of the cluster.
    pub fn of_services(self, is_shown: impl Fn(&Name) -> bool) -> Status {
        let Status { cluster, revision, at, node, mut services, .. } = self;
        services.retain(|service| is_shown(&service.name));
        Status { cluster, revision, at, node, services, ..status(&Default::default(), &[], at) }
    }

    /// Replaces the texts that can quote a command line, a file, or the output of a program.
    pub fn hide_reasons(&mut self) {
        let mut texts: Vec<&mut String> = Vec::new();
        texts.extend(self.problems.iter_mut().map(|problem| &mut problem.reason));
        for group in &mut self.groups {
            texts.extend(&mut group.refused);
            if group.has_failed_version {
                texts.extend(&mut group.rollout);
            }
            texts.extend(group.instances.iter_mut().flat_map(|instance| &mut instance.reason));
        }
        for service in &mut self.services {
            texts.extend(service.endpoints.iter_mut().flat_map(|endpoint| &mut endpoint.reason));
            texts.extend(service.registered.iter_mut().flat_map(|endpoint| &mut endpoint.reason));
        }
        for group in &mut self.machine_groups {
            texts.extend(group.refused.iter_mut().chain(&mut group.problems));
        }
        texts.extend(self.templates.iter_mut().flat_map(|template| &mut template.problem));
        texts.extend(self.routes.iter_mut().flat_map(|route| &mut route.problems));
        texts.extend(self.proxies.iter_mut().flat_map(|proxy| &mut proxy.problem));
        texts.extend(self.dns.iter_mut().map(|domain| &mut domain.problem));
        texts.extend(self.nodes.iter_mut().flat_map(|node| node.visitors.iter_mut().chain(&mut node.problems)));
        texts.extend(self.network.iter_mut().flat_map(|tunnel| &mut tunnel.problem));
        texts.extend(self.deploys.iter_mut().flat_map(|deploy| &mut deploy.notes));
        texts.extend(self.databases.iter_mut().flat_map(|database| database.report.problems.values_mut()));
        texts.extend(self.data_backups.iter_mut().flat_map(|backups| backups.state.problems.values_mut()));
        texts.extend(self.cluster_backups.iter_mut().flat_map(|state| state.problems.values_mut()));
        texts.extend(self.waiting.iter_mut().map(|held| &mut held.why));
        texts.into_iter().for_each(|text| HIDDEN.clone_into(text));
    }
}
