//! Lists of hosts, without I/O.
//!
//! Each [`Source`] is read into [`Host`]s: by [`table`], [`terraform`] or [`cluster`]. An [`Inventory`] merges them, and is
//! written for [`ansible`], or as [`lines`] for a marked [`block`] of a file. Errors are sentences for people.

pub mod ansible;
pub mod block;
pub mod cluster;
mod host;
pub mod lines;
mod source;
pub mod table;
pub mod terraform;
#[cfg(test)]
mod tests;

pub use host::Host;
pub use source::{Database, Settings, Source};

use indexmap::{IndexMap, IndexSet};

/// The response of a source.
#[derive(Debug, Default)]
pub struct HostList {
    /// Its hosts.
    pub hosts: Vec<Host>,
    /// The entries that are not hosts, each as a sentence with the reason.
    pub left_out: Vec<String>,
}

impl From<Vec<Host>> for HostList {
    fn from(hosts: Vec<Host>) -> HostList {
        HostList { hosts, left_out: Vec::new() }
    }
}

/// Hosts and groups, each in the order of its first appearance.
#[derive(Debug, Default)]
pub struct Inventory {
    hosts: IndexMap<String, Host>,
    /// With the places of their hosts.
    groups: IndexMap<String, IndexSet<usize>>,
}

impl Inventory {
    /// One that begins with these groups.
    pub fn new(groups: &[String]) -> Inventory {
        let groups = groups.iter().filter_map(|name| Some((group_name(name)?, IndexSet::new())));
        Inventory { hosts: IndexMap::new(), groups: groups.collect() }
    }

    /// Adds a host, or more about a known one: its groups add up, and later variables win.
    pub fn add(&mut self, host: Host) {
        let entry = self.hosts.entry(host.name.clone());
        for group in host.groups.iter().filter_map(|name| group_name(name)) {
            self.groups.entry(group).or_default().insert(entry.index());
        }
        match entry {
            indexmap::map::Entry::Vacant(place) => _ = place.insert(host),
            indexmap::map::Entry::Occupied(mut known) => known.get_mut().merge(host),
        }
    }

    /// Sets variables on the hosts that lack them.
    pub fn set_defaults(&mut self, defaults: &serde_json::Map<String, serde_json::Value>) {
        for host in self.hosts.values_mut() {
            defaults.iter().for_each(|(name, value)| _ = host.vars.entry(name).or_insert_with(|| value.clone()));
        }
    }
}

/// `None` for the groups that Ansible makes by itself.
fn group_name(text: &str) -> Option<String> {
    Some(identifier(text)).filter(|name| !matches!(name.as_str(), "" | "all" | "ungrouped" | "_meta"))
}

/// Ansible names groups and variables as Python does.
fn identifier(text: &str) -> String {
    let name = text.trim().replace(|c: char| !c.is_alphanumeric(), "_");
    if name.starts_with(char::is_numeric) { format!("_{name}") } else { name }
}
