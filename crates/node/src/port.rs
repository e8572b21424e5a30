//! Whether a port is free, and who has it.

use crate::error::error;
use regrow_model::observed::{WorldError, WorldErrorKind};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

/// Most open files of other processes that are looked at to find who has a port.
const OPEN_FILES_LOOKED_AT_MAX: usize = 200_000;
/// State `LISTEN` in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// Refuses when `address:port` cannot be bound as servers bind it, with SO_REUSEADDR: connections that linger from a
/// life before do not count. Only a taken port is refused here; whatever else is wrong, the program will say better.
pub fn must_be_free(address: &str, port: u16, what: &str) -> Result<(), WorldError> {
    let Some(at) = (address, port).to_socket_addrs().ok().and_then(|mut all| all.next()) else { return Ok(()) };
    if !is_taken(at) {
        return Ok(());
    }
    let by = match holder(port) {
        Some(pid) => format!(" by pid {pid} ({})", crate::proc::name(pid).unwrap_or_default()),
        None => String::new(),
    };
    let text = format!("{what}: port {port} of {address} is taken{by}: stop that, or give another port");
    Err(error(WorldErrorKind::PortInUse, text))
}

/// Whether another socket has this address.
pub fn is_taken(at: SocketAddr) -> bool {
    try_bind(at).is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
}

/// Binds an address as servers do, and releases it. It does not listen, so nobody can connect by mistake.
pub fn try_bind(at: SocketAddr) -> std::io::Result<()> {
    let family = if at.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    let _ = sockopt::set_socket_reuseaddr(&socket, true);
    Ok(bind(&socket, &at)?)
}

/// The listeners in the network namespace of a process, each with the inode of its socket; `None`: they cannot be read.
pub(crate) fn listeners_of(pid: u32) -> Option<Vec<(SocketAddr, u64)>> {
    let open = |table: &str| fs::File::open(format!("/proc/{pid}/net/{table}")).ok();
    let mut listeners = Vec::new();
    for table in [Some(open("tcp")?), open("tcp6")].into_iter().flatten() {
        // Listeners come first, and there can be very many connections after them.
        let lines = BufReader::new(table).lines().skip(1).map_while(Result::ok);
        listeners.extend(lines.map_while(|line| listener(&line)));
    }
    Some(listeners)
}

/// The addresses that a process or another one of its session listens on.
pub(crate) fn listeners_of_session(pid: u32) -> Vec<SocketAddr> {
    let Ok(Some(first)) = crate::proc::stat(pid) else { return Vec::new() };
    let processes = crate::proc::all().unwrap_or_default().into_iter().filter(|other| other.session == first.session);
    let files = processes.flat_map(|process| fs::read_dir(format!("/proc/{}/fd", process.id.pid))).flatten().flatten();
    let open: BTreeSet<PathBuf> =
        files.take(OPEN_FILES_LOOKED_AT_MAX).flat_map(|file| fs::read_link(file.path())).collect();
    let is_own = |inode: u64| open.contains(&PathBuf::from(format!("socket:[{inode}]")));
    listeners_of(pid).into_iter().flatten().filter(|(_, inode)| is_own(*inode)).map(|(address, _)| address).collect()
}

/// The local address in a line of `/proc/net/tcp`: words of 32 bits in hex, in the byte order of the machine.
fn local_address(line: &str) -> Option<IpAddr> {
    let (hex, _) = line.split_ascii_whitespace().nth(1)?.split_once(':')?;
    let word = |at| u32::from_str_radix(hex.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    match hex.len() {
        8 => word(0).map(IpAddr::from),
        _ => {
            let bytes = <[u8; 16]>::try_from([word(0)?, word(8)?, word(16)?, word(24)?].concat()).ok()?;
            Some(IpAddr::from(bytes).to_canonical())
        }
    }
}

/// The process that listens on `port`.
fn holder(port: u16) -> Option<u32> {
    let (_, inode) = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .filter_map(|table| fs::read_to_string(table).ok())
        .find_map(|table| table.lines().filter_map(listener).find(|(address, _)| address.port() == port))?;
    let wanted = format!("socket:[{inode}]");
    let mut looked_at = 0;
    for stat in crate::proc::all().unwrap_or_default() {
        let Ok(files) = fs::read_dir(format!("/proc/{}/fd", stat.id.pid)) else { continue };
        for file in files.flatten() {
            looked_at += 1;
            if fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == wanted.as_str()) {
                return Some(stat.id.pid);
            }
        }
        if looked_at > OPEN_FILES_LOOKED_AT_MAX {
            return None;
        }
    }
    None
}

/// The address and the inode of the socket in a line of `/proc/net/tcp`, if it listens.
fn listener(line: &str) -> Option<(SocketAddr, u64)> {
    let fields: Vec<&str> = line.split_ascii_whitespace().collect();
    let (_, port) = fields.get(1)?.rsplit_once(':')?;
    let address = SocketAddr::new(local_address(line)?, u16::from_str_radix(port, 16).ok()?);
    let inode = fields.get(9)?.parse().ok()?;
    (*fields.get(3)? == LISTEN).then_some((address, inode))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// Shows that a taken port is named with the process that has it, and is free again once let go.
    #[test]
    fn names_the_holder() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let refused = must_be_free("127.0.0.1", port, "cannot start web-0").unwrap_err();
        assert_eq!(refused.kind, WorldErrorKind::PortInUse);
        let own = std::process::id();
        let expect = format!("cannot start web-0: port {port} of 127.0.0.1 is taken by pid {own} (");
        assert!(refused.text.starts_with(&expect), "{}", refused.text);
        drop(listener);
        assert_eq!(must_be_free("127.0.0.1", port, "cannot start web-0"), Ok(()));
    }

    /// Shows that a server on every address takes the port of each.
    #[test]
    fn sees_wildcards() {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(must_be_free("127.0.0.1", port, "x").is_err());
    }
}
