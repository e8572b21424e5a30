//! The plan of `cluster restore`, and its last words.

use super::super::{Candidate, Role};
use regrow_backup::cluster::BackupSearch;
use regrow_backup_planner::recovery::{BackupLocation, ClusterSummary};
use regrow_client::exit::plain;
use regrow_client::format::between;
use regrow_model::backup::short_id;
use regrow_model::{Name, Time};
use regrow_text::{columns, counted};

/// The age of each backup.
pub(super) fn backups(search: &BackupSearch, location: &BackupLocation, now: Time) -> String {
    let row = |name: String, id: &str, at: Time| vec![name, short_id(id).to_owned(), at.utc(), between(at, now)];
    let mut rows = vec![["BACKUP OF", "ID", "TIME", "AGE"].map(str::to_owned).to_vec()];
    rows.push(row("store, keys, releases".to_owned(), &search.chosen.id, search.chosen.at));
    for (slot, data) in &search.chosen.manifest.cluster.data {
        rows.extend(data.backup.iter().map(|backup| row(slot.to_string(), &backup.id, backup.at)));
    }
    format!("From {}; all later changes are missing:\n{}\n", location.target, columns(&rows))
}

pub(super) fn warnings(search: &BackupSearch, candidates: &[Candidate]) -> Vec<String> {
    let manifest = &search.chosen.manifest;
    let cluster = &manifest.cluster;
    let is_replaced = |name: &Name| candidates.iter().any(|candidate| candidate.plan.node == *name);
    let mut warnings = Vec::new();
    if let Some(newest) = &search.newest {
        let at = newest.at.utc();
        warnings
            .push(format!("there are later backups, up to {at}. Those of the restored cluster will take their place."));
    }
    if search.has_damage {
        warnings.push("some backups of the cluster are damaged, and are left out. They may be newer.".to_owned());
    }
    for slot in &search.expired_data {
        warnings.push(format!("this backup of {slot} has expired, so its restore will fail. Choose another time."));
    }
    for (slot, data) in cluster.data.iter().filter(|(_, data)| data.backup.is_none()) {
        let command = if is_replaced(&data.node) {
            format!("regrow data accept {slot}")
        } else {
            format!("regrow group move {slot} --to NODE")
        };
        warnings.push(format!("{slot} has no backup there. It waits until `{command}` starts it without its data."));
    }
    for candidate in candidates.iter().filter(|candidate| candidate.role == Role::Control) {
        let name = &candidate.plan.node;
        let Some(old) = cluster.nodes.get(name).filter(|old| old.is_worker) else { continue };
        let why =
            if old.has_dumps { "it must load the dump of a database" } else { "no machine replaces a control node" };
        warnings.push(format!("{name} was a worker. It becomes a control node, with all secrets, because {why}."));
    }
    let left_out = Vec::from_iter(cluster.nodes.keys().filter(|name| !is_replaced(name)).map(Name::as_str));
    if !left_out.is_empty() {
        let names = left_out.join(", ");
        warnings.push(format!("no machine replaces {names}. Data from there goes to other nodes."));
    }
    if !manifest.authority.is_empty() && !manifest.has_authority_key {
        warnings
            .push("the backup lacks the key of the certificate authority, so the cluster gets a new one.".to_owned());
    }
    warnings
}

/// The settings in which the restored cluster differs from the user's spec.
pub(super) fn changed_settings(cluster: &ClusterSummary, location: &BackupLocation) -> Vec<String> {
    let mut warnings = Vec::new();
    if cluster.target.trim_end_matches('/') != location.target {
        let old = &cluster.target;
        let new = &location.target;
        warnings.push(format!("`backups.to` changes from {old} to {new}. Write that in your spec too."));
    }
    if location.has_other_credentials(cluster) {
        warnings.push(
            "`backups.environment` gets the variables AWS_… of this shell. Write them in your spec too.".to_owned(),
        );
    }
    warnings
}

pub(super) fn takeover(cluster: &ClusterSummary, location: &BackupLocation) -> Option<String> {
    let target = &location.target;
    location
        .is_target_of(cluster)
        .then(|| format!("if the old cluster returns, it writes no more backups to {target}."))
}

pub(super) fn drill(name: &Name) -> String {
    format!(
        "this is a drill, beside the real cluster. It gets the name {name} and runs the same apps, but runs no \
         schedules, sends no notifications and changes no DNS records. Only commands with `--context {name}` use it."
    )
}

pub(super) fn success(cluster: &ClusterSummary, nodes: &[&Candidate]) -> String {
    let mut text = format!("The cluster is restored on {}.", counted(nodes.len(), "node"));
    for (slot, _) in cluster.data.iter().filter(|(_, data)| data.backup.is_none()) {
        text += &format!("\n{slot} had no backup: see `regrow explain group/{}`.", slot.group);
    }
    if !cluster.domains.is_empty() {
        let domains = Vec::from_iter(cluster.domains.iter().map(|domain| plain(domain))).join(", ");
        let addresses = Vec::from_iter(nodes.iter().map(|node| node.plan.address.to_string())).join(", ");
        text += &format!("\nPoint the DNS records of {domains} to the new machines: {addresses}");
    }
    text
}
