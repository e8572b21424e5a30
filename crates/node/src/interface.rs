//! The addresses of this machine's network interfaces.

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The other addresses of the same family on the interface that has `own`.
pub fn addresses_beside(own: IpAddr) -> BTreeSet<IpAddr> {
    let all = Vec::from_iter(getifaddrs().into_iter().flatten().filter_map(|it| with_device(&it)));
    let own_device = all.iter().find(|(address, _)| *address == own).map(|(_, device)| device);
    let on_device = all.iter().filter(|(_, device)| Some(device) == own_device).map(|(address, _)| *address);
    on_device.filter(|address| *address != own && address.is_ipv4() == own.is_ipv4()).collect()
}

/// An alias such as `eth0:1` belongs to `eth0`.
fn with_device(interface: &InterfaceAddress) -> Option<(IpAddr, String)> {
    let socket = interface.address?;
    let v4 = socket.as_sockaddr_in().map(|it| IpAddr::V4(it.ip()));
    let address = v4.or_else(|| socket.as_sockaddr_in6().map(|it| IpAddr::V6(it.ip())))?;
    Some((address, interface.interface_name.split(':').next()?.to_owned()))
}
