//! The Docker of a node.

use super::finding::{Finding, Severity};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{InstanceId, Name, View, Workload};
use regrow_scheduler::image::unused::{Resource, ResourceKind, is_unused};
use std::collections::BTreeSet;

/// Less room than this on Docker's disk is a problem: many images are larger.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// What a node's Docker says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DockerFacts {
    /// As `20.10.24`.
    pub version: String,
    /// Its data folder.
    pub root: String,
    /// Room there; `None`: the agent may not look.
    pub free_bytes: Option<u64>,
    /// Containers keep running while it restarts.
    pub live_restore: bool,
    /// Instances whose containers are paused, with the containers' ids.
    pub paused: Vec<(InstanceId, String)>,
    /// What Regrow has put there and no container uses.
    pub idle: Vec<Resource>,
}

/// Judges the Docker of a node.
pub fn docker(view: &View, node: &Name, facts: Result<DockerFacts, WorldError>) -> Vec<Finding> {
    let finding = |severity, text: String, fix: Option<&str>| Finding { severity, text, fix: fix.map(str::to_owned) };
    let is_wanted = view.groups.values().any(|group| group.image().is_some());
    let facts = match facts {
        Ok(facts) => facts,
        Err(error) if !is_wanted => return vec![finding(Severity::Note, format!("{error} (no group needs it)"), None)],
        Err(WorldError { kind: WorldErrorKind::NotFound, text }) => {
            return vec![finding(Severity::Note, text, Some("install Docker if this node should run containers"))];
        }
        Err(WorldError { kind, text }) => {
            let fix = (kind == WorldErrorKind::Unavailable).then_some("systemctl restart docker");
            return vec![finding(Severity::Problem, text, fix)];
        }
    };
    let mut findings = vec![finding(Severity::Ok, format!("Docker {} answers", facts.version), None)];
    if let Some(free) = facts.free_bytes.filter(|free| *free < FREE_BYTES_MIN) {
        let text = format!("only {} MiB are free in {}", free >> 20, facts.root);
        findings.push(finding(Severity::Problem, text, Some("regrow prune, or enlarge the disk")));
    }
    let images = view.images.get(node).filter(|_| is_wanted).into_iter().flat_map(|known| known.images.values());
    for failure in images.filter_map(|image| image.failure.as_ref()) {
        findings.push(finding(Severity::Problem, failure.error.text.clone(), None));
    }
    for (instance, id) in &facts.paused {
        let text = format!("the container of {instance} is paused");
        findings.push(finding(Severity::Problem, text, Some(&format!("docker unpause {id}"))));
    }
    for (network, group) in out_of_reach(view, node) {
        let text =
            format!("containers in network {network} cannot reach group {group} by name: it runs on other nodes");
        findings.push(finding(
            Severity::Note,
            text,
            Some("give it a `check`, or give the groups of this network the same `placement.nodes`"),
        ));
    }
    if is_wanted && !facts.live_restore {
        let fix = r#"add "live-restore": true to /etc/docker/daemon.json, then: systemctl reload docker"#;
        findings.push(finding(Severity::Note, "a restart of Docker stops all containers".to_owned(), Some(fix)));
    }
    for (kind, fix) in [
        (ResourceKind::Image, "regrow prune"),
        (ResourceKind::Network, "regrow prune"),
        (ResourceKind::Volume, "regrow prune --volumes"),
    ] {
        let count = facts.idle.iter().filter(|resource| resource.kind == kind && is_unused(view, resource)).count();
        if count > 0 {
            let text = format!("{count} unused {}{}", kind.as_str(), if count == 1 { "" } else { "s" });
            findings.push(finding(Severity::Note, text, Some(fix)));
        }
    }
    findings
}

/// Networks on a node, each with the groups that are in this network only on other nodes, and have no name.
fn out_of_reach<'a>(view: &'a View, node: &Name) -> BTreeSet<(&'a String, &'a Name)> {
    let (mut here, mut elsewhere) = (BTreeSet::new(), BTreeSet::new());
    for (id, assignment) in view.active_assignments() {
        let has_name =
            assignment.node != *node && view.groups.get(&id.group).is_some_and(|it| it.spec.service.is_some());
        if let (Workload::Docker(container), false) = (&assignment.value.workload, has_name) {
            let networks = container.networks.iter().filter(|network| *network != "host");
            let members = if assignment.node == *node { &mut here } else { &mut elsewhere };
            members.extend(networks.map(|network| (network, &id.group)));
        }
    }
    elsewhere.difference(&here).filter(|(network, _)| here.iter().any(|(used, _)| used == network)).copied().collect()
}
