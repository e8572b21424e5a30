//! Hosts from the cluster.

use crate::Host;
use crate::host::ADDRESS;
use regrow_control::status::hosts::{ClusterHost, ClusterHosts};
use serde_json::json;

/// The groups are `regrow` or `failed`, each service by its name as in jobs, `group_NAME`, and `tag_KEY_VALUE`.
pub fn hosts(all: ClusterHosts, with_failed: bool) -> Result<Vec<Host>, String> {
    let wanted = all.into_iter().filter(|(_, host)| with_failed || !host.failed);
    wanted.map(|(name, it)| host(name.to_string(), it).checked().map_err(|why| format!("node {name}: {why}"))).collect()
}

fn host(name: String, host: ClusterHost) -> Host {
    let mut groups = vec![if host.failed { "failed" } else { "regrow" }.to_owned()];
    groups.extend(host.services.iter().map(ToString::to_string));
    groups.extend(host.groups.iter().map(|group| format!("group_{group}")));
    groups.extend(host.tags.iter().map(|(key, value)| format!("tag_{key}_{value}")));
    // A member chooses its own tags, so they must not become settings of Ansible.
    let vars = [(ADDRESS.to_owned(), json!(host.address)), ("regrow_tags".to_owned(), json!(host.tags))];
    Host { name, groups, vars: vars.into_iter().collect(), keys: host.host_keys }
}
