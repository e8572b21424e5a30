//! A UDP socket that answers from the address that was asked. On a listener for all addresses the kernel would choose
//! one by its routes, and the client would discard the answer.
//!
//! Most of the time for a query is spent in the kernel, so one system call receives or sends a batch of packets.

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    self, ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, RecvMsg, SockaddrStorage, sockopt,
};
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

#[derive(Clone, Copy, PartialEq)]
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

    /// Waits for a packet, and also takes those that are queued behind it, one for each buffer.
    pub(super) async fn receive<'a, const BYTES: usize, const PACKETS: usize>(
        &self,
        buffers: &'a mut [[u8; BYTES]; PACKETS],
    ) -> io::Result<impl Iterator<Item = (&'a [u8], Route)>> {
        let receive = || {
            let mut headers = MultiHeaders::preallocate(PACKETS, Some(nix::cmsg_space!(in6_pktinfo)));
            let mut parts = buffers.each_mut().map(|buffer| [IoSliceMut::new(buffer)]);
            let packets = socket::recvmmsg(self.0.as_raw_fd(), &mut headers, &mut parts, MsgFlags::empty(), None)?;
            Ok(packets.map(|packet| (packet.bytes, Route::of(&packet))).collect())
        };
        let packets: Vec<_> = self.0.async_io(Interest::READABLE, receive).await?;
        Ok(buffers.iter().zip(packets).filter_map(|(buffer, (length, route))| Some((&buffer[..length], route?))))
    }

    /// A packet that the kernel does not take now is lost, as any may be on its way. Those after it are still sent.
    pub(super) fn send(&self, packets: &[(Vec<u8>, Route)]) {
        for mut rest in packets.chunk_by(|(_, one), (_, next)| one.local == next.local) {
            while let [(_, route), ..] = rest {
                rest = &rest[self.send_from(route.local, rest).unwrap_or(1)..];
            }
        }
    }

    /// Returns how many packets were sent. Errors: the first one was not.
    fn send_from(&self, local: Option<Local>, packets: &[(Vec<u8>, Route)]) -> nix::Result<usize> {
        let (control, space) = match &local {
            Some(Local::V4(info)) => (Some(ControlMessage::Ipv4PacketInfo(info)), Some(nix::cmsg_space!(in_pktinfo))),
            Some(Local::V6(info)) => (Some(ControlMessage::Ipv6PacketInfo(info)), Some(nix::cmsg_space!(in6_pktinfo))),
            None => (None, None),
        };
        let parts: Vec<_> = packets.iter().map(|(bytes, _)| [IoSlice::new(bytes)]).collect();
        let clients: Vec<_> = packets.iter().map(|(_, route)| Some(SockaddrStorage::from(route.client))).collect();
        let mut headers = MultiHeaders::preallocate(packets.len(), space);
        socket::sendmmsg(self.0.as_raw_fd(), &mut headers, &parts, &clients, control.as_slice(), MsgFlags::empty())
            .map(Iterator::count)
    }
}

impl Route {
    fn of(packet: &RecvMsg<'_, '_, SockaddrStorage>) -> Option<Route> {
        let local = packet.cmsgs().ok()?.find_map(|message| match message {
            ControlMessageOwned::Ipv4PacketInfo(info) => Some(Local::V4(in_pktinfo { ipi_ifindex: 0, ..info })),
            ControlMessageOwned::Ipv6PacketInfo(info) => Some(Local::V6(in6_pktinfo { ipi6_ifindex: 0, ..info })),
            _ => None,
        });
        let client = packet.address.and_then(|it| {
            it.as_sockaddr_in().map(|v4| (*v4).into()).or_else(|| it.as_sockaddr_in6().map(|v6| (*v6).into()))
        });
        Some(Route { client: client?, local })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::UdpSocket;
    use std::time::Duration;

    /// Each client gets its own answer from the address that it asked, also after a packet that cannot be sent.
    #[tokio::test]
    async fn a_batch_keeps_its_routes() {
        let several = ["127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.1"];
        for (listener, asked) in [("127.0.0.1:0", ["127.0.0.1"; 4]), ("0.0.0.0:0", several), ("[::]:0", several)] {
            let udp = Udp::new(UdpSocket::bind(listener).unwrap()).unwrap();
            let port = udp.0.local_addr().unwrap().port();
            let clients = asked.map(|address| {
                let client = UdpSocket::bind("127.0.0.1:0").unwrap();
                client.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
                client.connect((address, port)).unwrap();
                client.send(&client.local_addr().unwrap().port().to_be_bytes()).unwrap();
                client
            });
            let (mut buffers, mut answers) = ([[0; 8]; 3], Vec::new());
            while answers.len() < clients.len() {
                answers.extend(udp.receive(&mut buffers).await.unwrap().map(|(query, route)| (query.to_vec(), route)));
            }
            let too_large = (vec![0; 1 << 16], answers[0].1);
            answers.insert(1, too_large);
            udp.send(&answers);
            for client in clients {
                let mut answer = [0; 8];
                let length = client.recv(&mut answer).unwrap();
                assert_eq!(answer[..length], client.local_addr().unwrap().port().to_be_bytes(), "{listener}");
            }
        }
    }
}
