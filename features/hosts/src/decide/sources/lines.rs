//! An inventory as lines of `~/.ssh/config`, `known_hosts` and `/etc/hosts`.

use super::Inventory;
use super::host::{ADDRESS, KEY_FILE, PORT, USER};
use std::collections::BTreeMap;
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

/// The names in `block` that an earlier line of the whole `file` gives another address, each with that line's number. Resolvers take
/// the first. A machine's own name for its loopback address is customary, and does not count.
pub fn shadowed<'a>(file: &'a str, block: &'a str) -> Vec<(&'a str, usize)> {
    let mut first = BTreeMap::new();
    for (line, address, name) in entries(file).filter(|(_, address, _)| !address.is_loopback()) {
        first.entry((name, address.is_ipv4())).or_insert((line, address));
    }
    let earlier = |(_, address, name): (usize, IpAddr, &'a str)| {
        first.get(&(name, address.is_ipv4())).filter(|(_, other)| *other != address).map(|(line, _)| (name, *line))
    };
    entries(block).filter_map(earlier).collect()
}

fn entries(file: &str) -> impl Iterator<Item = (usize, IpAddr, &str)> {
    (1..).zip(file.lines()).flat_map(|(number, line)| {
        let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
        let address = words.next().and_then(|word| word.parse().ok());
        words.filter_map(move |name| Some((number, address?, name)))
    })
}
