//! Chooses between the private and the public address of machines behind one-to-one NAT.
//!
//! The choice is the same for all new machines. A node that calls a public address is seen with its own public address, and the
//! store's members and the firewalls accept a node only from the address that it has in the cluster.

use super::machine::Machine;
use super::plan::is_public;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The address that ssh has connected to, if the machine does not have it. `resolved`: the addresses of its host name.
pub(crate) fn outer_address(machine: &Machine, resolved: &[IpAddr]) -> Option<IpAddr> {
    let is_direct = resolved.iter().any(|address| machine.addresses.contains(address));
    let has_ipv4 = machine.addresses.first().is_some_and(IpAddr::is_ipv4);
    let outer = resolved.iter().find(|address| address.is_ipv4() && !address.is_loopback());
    outer.copied().filter(|_| has_ipv4 && !is_direct)
}

/// For a node behind NAT that has moved: its settings have the former public address, and ssh has connected to `dialed`.
pub(crate) fn replace_public_address(machine: &mut Machine, dialed: IpAddr) {
    let Some(former) = machine.nat_address.filter(|former| machine.is_node_behind_nat && *former != dialed) else {
        return;
    };
    // The laptop may be in the machine's private network, and learns nothing about the public address then.
    if machine.addresses.contains(&dialed) && !is_public(dialed) {
        return;
    }
    machine.nat_address = Some(dialed).filter(|dialed| !machine.addresses.contains(dialed));
    machine.addresses.retain(|address| *address != former);
    machine.addresses.insert(0, dialed);
}

/// Whether the addresses alone show that private ones will not do. `nodes`: the addresses of the cluster's nodes.
pub(crate) fn needs_public_addresses(machines: &[&Machine], nodes: &[IpAddr]) -> bool {
    let new = machines.iter().filter(|machine| machine.node.is_none());
    let own = Vec::from_iter(new.filter_map(|machine| machine.addresses.first()));
    let has_duplicates = BTreeSet::from_iter(&own).len() < own.len();
    let has_public_peer = own.into_iter().chain(nodes).any(|address| is_public(*address));
    let has_node_behind_nat = machines.iter().any(|machine| machine.is_node_behind_nat);
    has_duplicates || has_public_peer || has_node_behind_nat
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(address: &str) -> Machine {
        Machine::parse(&format!("address {address}"), 0, 0)
    }

    fn address(text: &str) -> IpAddr {
        text.parse().expect(text)
    }

    #[test]
    fn only_a_foreign_ipv4_address_means_nat() {
        let outer = |resolved: &[&str]| {
            outer_address(&machine("10.0.0.2"), &Vec::from_iter(resolved.iter().map(|text| address(text))))
        };
        assert_eq!(outer(&["2001:db8::2", "203.0.113.2"]), Some(address("203.0.113.2")));
        for direct in [&["203.0.113.2", "10.0.0.2"][..], &["127.0.0.1"], &["2001:db8::2"], &[]] {
            assert_eq!(outer(direct), None, "{direct:?}");
        }
    }

    #[test]
    fn a_moved_node_gets_the_public_address_that_ssh_has_used() {
        let after = |dialed: &str| {
            let mut machine = machine("10.0.0.2\naddress 203.0.113.9\nnat-address 203.0.113.1");
            replace_public_address(&mut machine, address(dialed));
            (machine.nat_address, machine.addresses.contains(&address("203.0.113.1")))
        };
        assert_eq!(after("203.0.113.2"), (Some(address("203.0.113.2")), false));
        assert_eq!(after("203.0.113.9"), (None, false), "it is no longer behind NAT");
        for unchanged in ["203.0.113.1", "10.0.0.2"] {
            assert_eq!(after(unchanged), (Some(address("203.0.113.1")), true), "{unchanged}");
        }
    }

    #[test]
    fn private_addresses_stay_where_they_may_work() {
        let needs =
            |other: &str, nodes: &[IpAddr]| needs_public_addresses(&[&machine("10.0.0.2"), &machine(other)], nodes);
        assert!(!needs("10.0.0.3", &[address("10.0.0.1")]));
        assert!(needs("10.0.0.2", &[]), "two networks with the same range");
        assert!(needs("203.0.113.3", &[]));
        assert!(needs("10.0.0.3", &[address("203.0.113.1")]));
        assert!(needs("10.0.0.3\nnat-address 10.9.0.3", &[]));
    }
}
