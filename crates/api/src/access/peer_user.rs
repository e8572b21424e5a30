//! The user of this machine who holds the other end of a connection.
//!
//! **How.** Both ends of a connection within one machine are sockets of the same kernel, which knows their users.
//! `sock_diag` finds the socket whose local address is our remote one, and the other way round. Without `sock_diag` it
//! is looked up in `/proc/net/tcp`.
//!
//! **Guarantees.** The result is the user who holds the other end now, or `None`:
//! - The kernel reports a socket that its process has closed with user 0. Such a socket has no inode, so it has no user here.
//! - After a reset another process may have got the port of the other end. So our own socket is looked up after the other one: while
//!   it is connected, no other socket can be connected with these addresses.
//!
//! **Caveats.** For a forwarded connection (a proxy, a published port of a container) the result is the user of the
//! program that forwards it. Processes in another network namespace are not found.
//!
//! Source: sock_diag(7), proc_net(5); `struct inet_diag_req_v2` and `struct inet_diag_msg` of the kernel's interface.

use std::{
    fs::File,
    io::{BufRead, BufReader},
    net::{IpAddr, SocketAddr},
};

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};
use tokio::net::TcpStream;

/// `TCP_ESTABLISHED`, `TCP_FIN_WAIT1`, `TCP_FIN_WAIT2`, `TCP_CLOSE_WAIT`: connected, although one side may have stopped
/// sending.
const CONNECTED: [u8; 4] = [1, 4, 5, 8];

/// A socket as the kernel describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Found {
    state: u8,
    uid: u32,
    /// 0: no process has it open.
    inode: u32,
}

/// The user whose process holds the other end; `None`: it is not known.
pub fn peer_user(stream: &TcpStream) -> Option<u32> {
    let ours = canonical(stream.local_addr().ok()?);
    let theirs = canonical(stream.peer_addr().ok()?);
    let inode = rustix::fs::fstat(stream).ok()?.st_ino;
    let kernel = Kernel::open();
    let other = kernel.find(theirs, ours)?;
    let own = kernel.find(ours, theirs)?;
    let is_ours = u64::from(own.inode) == inode && CONNECTED.contains(&own.state);
    (is_ours && other.inode != 0 && CONNECTED.contains(&other.state)).then_some(other.uid)
}

/// IPv4 in IPv6 as IPv4: one end may be opened as the one, the other as the other.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// The interface to the kernel.
enum Kernel {
    SockDiag(std::os::fd::OwnedFd),
    Proc,
}

impl Kernel {
    fn open() -> Kernel {
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::SOCK_DIAG));
        socket.map_or(Kernel::Proc, Kernel::SockDiag)
    }

    /// The socket that is at `local` and connected to `remote`.
    fn find(&self, local: SocketAddr, remote: SocketAddr) -> Option<Found> {
        match self {
            Kernel::SockDiag(socket) => match sock_diag(socket, local, remote) {
                SocketLookup::Found(found) => Some(found),
                SocketLookup::NotThere => None,
                SocketLookup::NotOffered => in_tables(local, remote),
            },
            Kernel::Proc => in_tables(local, remote),
        }
    }
}

#[derive(Debug)]
enum SocketLookup {
    Found(Found),
    NotThere,
    /// This kernel or this sandbox has no `sock_diag`.
    NotOffered,
}

/// `SOCK_DIAG_BY_FAMILY`.
const BY_FAMILY: u16 = 20;
const NLMSG_ERROR: u16 = 2;
const NLM_F_REQUEST: u16 = 1;
/// A header of 16 bytes, `inet_diag_req_v2` of 56.
const REQUEST_LENGTH: u32 = 72;
/// `IPPROTO_TCP`.
const TCP: u8 = 6;
/// `-ENOENT`.
const NO_ENTRY: i32 = -2;

/// Looks up one socket. The kernel has answered when `send` returns.
fn sock_diag(socket: &std::os::fd::OwnedFd, local: SocketAddr, remote: SocketAddr) -> SocketLookup {
    let mut request = Vec::with_capacity(REQUEST_LENGTH as usize);
    request.extend(REQUEST_LENGTH.to_ne_bytes());
    request.extend(BY_FAMILY.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    // Sequence number and port. They are not needed: one answer is read for each request.
    request.extend([0; 8]);
    let family = if local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    request.extend([u8::try_from(family.as_raw()).unwrap_or_default(), TCP, 0, 0]);
    // In every state.
    request.extend(u32::MAX.to_ne_bytes());
    request.extend(local.port().to_be_bytes());
    request.extend(remote.port().to_be_bytes());
    request.extend(sixteen(local.ip()));
    request.extend(sixteen(remote.ip()));
    // Any interface; no cookie.
    request.extend([0; 4]);
    request.extend([0xff; 8]);
    if send(socket, &request, SendFlags::empty()).is_err() {
        return SocketLookup::NotOffered;
    }
    let mut answer = [0; 1024];
    let Ok((_, length)) = recv(socket, &mut answer, RecvFlags::empty()) else { return SocketLookup::NotOffered };
    read(&answer[..length.min(answer.len())])
}

fn read(answer: &[u8]) -> SocketLookup {
    let two = |at: usize| Some(u16::from_ne_bytes(answer.get(at..at + 2)?.try_into().ok()?));
    let four = |at: usize| Some(u32::from_ne_bytes(answer.get(at..at + 4)?.try_into().ok()?));
    match two(4) {
        // Behind the header: family, state, timer, retransmissions; 48 bytes of addresses; three lengths; user and
        // inode.
        Some(BY_FAMILY) => match (answer.get(17), four(80), four(84)) {
            (Some(&state), Some(uid), Some(inode)) => SocketLookup::Found(Found { state, uid, inode }),
            _ => SocketLookup::NotOffered,
        },
        Some(NLMSG_ERROR) if four(16).map(|error| error.cast_signed()) == Some(NO_ENTRY) => SocketLookup::NotThere,
        _ => SocketLookup::NotOffered,
    }
}

/// An address in the 16 bytes that both families have.
fn sixteen(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V6(ip) => ip.octets(),
        IpAddr::V4(ip) => {
            let mut bytes = [0; 16];
            bytes[..4].copy_from_slice(&ip.octets());
            bytes
        }
    }
}

/// The same from `/proc/net/tcp` and `/proc/net/tcp6`, line by line.
fn in_tables(local: SocketAddr, remote: SocketAddr) -> Option<Found> {
    ["/proc/net/tcp", "/proc/net/tcp6"].iter().find_map(|table| {
        let lines = BufReader::new(File::open(table).ok()?).lines();
        lines.map_while(Result::ok).find_map(|line| of_line(&line, local, remote))
    })
}

/// `sl local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode …`
fn of_line(line: &str, local: SocketAddr, remote: SocketAddr) -> Option<Found> {
    let mut words = line.split_whitespace().skip(1);
    if (address(words.next()?)?, address(words.next()?)?) != (local, remote) {
        return None;
    }
    let state = u8::from_str_radix(words.next()?, 16).ok()?;
    let uid = words.nth(3)?.parse().ok()?;
    Some(Found { state, uid, inode: words.nth(1)?.parse().ok()? })
}

/// `0100007F:1F90`: words of four bytes in the machine's order, the port as a number.
fn address(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let mut bytes = Vec::with_capacity(16);
    for word in ip.as_bytes().chunks(8) {
        bytes.extend(u32::from_str_radix(std::str::from_utf8(word).ok()?, 16).ok()?.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(canonical(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    async fn pair(listen: &str, connect: &str) -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind(listen).await.expect("a listener");
        let port = listener.local_addr().expect("an address").port();
        let client = TcpStream::connect((connect, port)).await.expect("a connection");
        (listener.accept().await.expect("a connection").0, client)
    }

    /// Both interfaces find the user, also over IPv6, and when one end is IPv4 and the other IPv6.
    #[tokio::test]
    async fn the_other_end_is_ours() {
        let me = rustix::process::geteuid().as_raw();
        for (listen, connect) in [("127.0.0.1:0", "127.0.0.1"), ("[::1]:0", "::1"), ("[::]:0", "127.0.0.1")] {
            let (server, _client) = pair(listen, connect).await;
            assert_eq!(peer_user(&server), Some(me), "{listen}");
            let (ours, theirs) = (canonical(server.local_addr().unwrap()), canonical(server.peer_addr().unwrap()));
            let found = in_tables(theirs, ours).expect("it is in the tables");
            assert_eq!((found.uid, found.state), (me, 1), "{listen}");
            assert_eq!(Some(found), Kernel::open().find(theirs, ours), "both ways say the same");
        }
    }

    /// A closed end has no user, in particular not root, although its bytes can still be read.
    #[tokio::test]
    async fn a_closed_end_has_no_user() {
        let (mut server, mut client) = pair("127.0.0.1:0", "127.0.0.1").await;
        client.write_all(b"GET").await.expect("it is sent");
        drop(client);
        let mut sent = String::new();
        server.read_to_string(&mut sent).await.expect("it is read");
        assert_eq!((sent.as_str(), peer_user(&server)), ("GET", None));
        let (server, client) = pair("127.0.0.1:0", "127.0.0.1").await;
        rustix::net::sockopt::set_socket_linger(&client, Some(std::time::Duration::ZERO)).expect("an option");
        drop(client);
        assert_eq!(peer_user(&server), None, "after a reset");
    }

    /// A client that has stopped sending, as `nc -N` does, still waits for the response.
    #[tokio::test]
    async fn a_half_closed_end_has_a_user() {
        let (server, mut client) = pair("127.0.0.1:0", "127.0.0.1").await;
        client.shutdown().await.expect("it is shut");
        assert_eq!(peer_user(&server), Some(rustix::process::geteuid().as_raw()));
    }
}
