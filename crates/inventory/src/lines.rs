//! An inventory as lines of `~/.ssh/config`, `known_hosts` and `/etc/hosts`.

use crate::Inventory;
use crate::host::{ADDRESS, KEY_FILE, PORT, USER};
use std::fmt::Write;
use std::net::IpAddr;

/// Source: ssh_config(5). It ends with `Host *`, so that lines after it do not belong to its last host.
pub fn ssh_config(inventory: &Inventory) -> String {
    let mut text = String::new();
    for (name, host) in &inventory.hosts {
        let _ = writeln!(text, "Host {name}");
        for (keyword, variable) in [("HostName", ADDRESS), ("User", USER), ("Port", PORT), ("IdentityFile", KEY_FILE)] {
            let Some(value) = host.get(variable) else { continue };
            let quote = if value.contains([' ', '\'', '=']) { "\"" } else { "" };
            let _ = writeln!(text, "    {keyword} {quote}{}{quote}", value.replace('\\', "\\\\"));
        }
    }
    text + "Host *\n"
}

/// Source: sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT".
pub fn known_hosts(inventory: &Inventory) -> String {
    let mut text = String::new();
    for (name, host) in &inventory.hosts {
        let port = host.get(PORT).filter(|port| port != "22");
        let with_port = |name: String| port.as_ref().map_or(name.clone(), |port| format!("[{name}]:{port}"));
        let names: Vec<String> = [name.clone()].into_iter().chain(host.get(ADDRESS)).map(with_port).collect();
        host.keys.iter().for_each(|key| _ = writeln!(text, "{} {key}", names.join(",")));
    }
    text
}

/// The hosts that have a name and an IP address, with `NAME.DOMAIN` first if there is a domain. Source: hosts(5).
pub fn hosts(inventory: &Inventory, domain: Option<&str>) -> String {
    let named = inventory
        .hosts
        .iter()
        .filter(|(name, _)| name.parse::<IpAddr>().is_err() && !name.eq_ignore_ascii_case("localhost"));
    let lines = named.filter_map(|(name, host)| {
        let address: IpAddr = host.get(ADDRESS)?.parse().ok()?;
        let full = domain.filter(|_| !name.contains('.')).map(|domain| format!("{name}.{domain} "));
        Some(format!("{address}\t{}{name}\n", full.unwrap_or_default()))
    });
    lines.collect()
}
