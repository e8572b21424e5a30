//! When a tunnel of the kernel wraps a packet of an app, the outer packet passes the rules again, and still has the app's socket.
//! To judge that packet would cut the tunnel. Source: Linux commit 9c4c325252c5.

use super::writer::RuleWriter;
use std::collections::BTreeSet;

/// IP in IP, IPv6 in IP, GRE, ESP and AH. An app cannot send these itself.
const TUNNEL_PROTOCOLS: [u8; 5] = [4, 41, 47, 50, 51];

impl RuleWriter<'_> {
    pub(super) fn skip_tunnel_packets(&self) -> Vec<String> {
        let mut ports = self.facts.tunnel_ports.clone();
        // The rules are loaded before the private network has its socket.
        ports.extend(self.inputs.network.own_tunnel().map(|own| own.endpoint.port()));
        let by_port = ports.iter().map(|port| format!("! -o lo -p udp --sport {port} -j RETURN"));
        by_port.chain(TUNNEL_PROTOCOLS.map(|protocol| format!("-p {protocol} -j RETURN"))).collect()
    }
}

/// The UDP ports that root holds at all addresses, from the text of `/proc/net/udp`. Those of WireGuard and IPsec are among
/// them, and no app can send from one.
pub(crate) fn tunnel_ports(sockets: &str) -> BTreeSet<u16> {
    let port = |line: &str| match Vec::from_iter(line.split_whitespace())[..] {
        [_, local, _, _, _, _, _, "0", ..] => u16::from_str_radix(local.strip_prefix("00000000:")?, 16).ok(),
        _ => None,
    };
    sockets.lines().filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_root_at_all_addresses_counts() {
        let sockets = "sl local_address rem_address st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode
            1: 00000000:CA6C 00000000:0000 07 00000000:00000000 00:00000000 00000000 0 0 11
            2: 00000000:1388 00000000:0000 07 00000000:00000000 00:00000000 00000000 1879048200 0 12
            3: 0100007F:2198 00000000:0000 07 00000000:00000000 00:00000000 00000000 0 0 13";
        assert_eq!(super::tunnel_ports(sockets), [51_820].into());
    }
}
