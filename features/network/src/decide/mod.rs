//! The pure parts: the rules of iptables, WireGuard's configuration, and whom a node checks.

pub(crate) mod firewall;
pub(crate) mod peers;
#[cfg(test)]
mod tests;
pub(crate) mod wireguard;
