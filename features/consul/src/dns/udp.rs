//! A UDP socket that answers from the address that was asked. On a listener for all addresses the kernel would choose
//! one by its routes, and the client would discard the answer.

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{self, ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, sockopt};
use std::io::{self, IoSlice, IoSliceMut};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Room for a burst of queries. The kernel caps it at `net.core.rmem_max`.
const RECEIVE_BYTES: usize = 1 << 20;

/// See the module.
pub(super) struct Udp(UdpSocket);

/// Both ends of a packet.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) client: SocketAddr,
    local: Option<Local>,
}

#[derive(Clone, Copy)]
enum Local {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl Udp {
    pub(super) fn new(socket: std::net::UdpSocket) -> io::Result<Udp> {
        socket.set_nonblocking(true)?;
        socket::setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BYTES)?;
        match socket.local_addr()? {
            address if !address.ip().is_unspecified() => {}
            SocketAddr::V4(_) => socket::setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => socket::setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        UdpSocket::from_std(socket).map(Udp)
    }

    /// The length of the next packet, and where it came from.
    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Route)> {
        // A flood must leave time for TCP.
        tokio::task::consume_budget().await;
        let mut control = nix::cmsg_space!(in6_pktinfo);
        let receive = || {
            let mut parts = [IoSliceMut::new(buffer)];
            let packet = socket::recvmsg::<SockaddrStorage>(
                self.0.as_raw_fd(),
                &mut parts,
                Some(&mut control),
                MsgFlags::empty(),
            )?;
            let local = packet.cmsgs()?.find_map(|message| match message {
                ControlMessageOwned::Ipv4PacketInfo(info) => Some(Local::V4(in_pktinfo { ipi_ifindex: 0, ..info })),
                ControlMessageOwned::Ipv6PacketInfo(info) => Some(Local::V6(in6_pktinfo { ipi6_ifindex: 0, ..info })),
                _ => None,
            });
            let client = packet.address.and_then(|it| {
                it.as_sockaddr_in().map(|v4| (*v4).into()).or_else(|| it.as_sockaddr_in6().map(|v6| (*v6).into()))
            });
            Ok((packet.bytes, Route { client: client.ok_or(io::ErrorKind::InvalidData)?, local }))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    /// A packet that the kernel does not take now is lost, as any may be on its way.
    pub(super) fn send(&self, packet: &[u8], Route { client, local }: Route) {
        let control = local.as_ref().map(|local| match local {
            Local::V4(info) => ControlMessage::Ipv4PacketInfo(info),
            Local::V6(info) => ControlMessage::Ipv6PacketInfo(info),
        });
        let (parts, to) = ([IoSlice::new(packet)], SockaddrStorage::from(client));
        let _ = socket::sendmsg(self.0.as_raw_fd(), &parts, control.as_slice(), MsgFlags::empty(), Some(&to));
    }
}
