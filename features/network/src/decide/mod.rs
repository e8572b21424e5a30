//! The pure parts: where each address leads, the rules of iptables, and WireGuard's configuration.

pub(crate) mod firewall;
pub(crate) mod routing;
pub(crate) mod snapshot;
#[cfg(test)]
mod tests;
pub(crate) mod wireguard;
