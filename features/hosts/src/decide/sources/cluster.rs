//! Hosts from the cluster.

use super::host::ADDRESS;
use super::{Host, HostList};
use regrow_control::status::hosts::ClusterHost;
use serde_json::json;

/// The groups are `regrow` or `failed`, each service by its name as in jobs, `group_NAME`, and `tag_KEY_VALUE`.
///
/// A member of Serf can have any name. One that is not fit for a host is left out, so that it cannot break the list.
pub fn hosts(all: impl IntoIterator<Item = (String, ClusterHost)>, with_failed: bool) -> HostList {
    let mut answer = HostList::default();
    for (name, member) in all.into_iter().filter(|(_, host)| with_failed || !host.failed) {
        match host(name.clone(), member).checked() {
            Ok(host) => answer.hosts.push(host),
            Err(why) => answer.left_out.push(format!("the member {name:?} is left out: {why}")),
        }
    }
    answer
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
