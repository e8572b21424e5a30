//! Sends diagnostic pings to a member's gossip port.
//!
//! Each ping has a socket of its own. So the failure detector never sees its loss, a late ack is not taken for that of
//! the next ping, and the ack does not depend on this node's gossip port being open.

use super::{node, stream};
use regrow_gossip::wire::{Ack, Diagnosis, Envelope, Feed, Ping, StreamBuffer, StreamMessage, swim_type};
use regrow_node::clock::now;
use rustix::net::sockopt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

/// How long an ack may take. The error of a clock reading is at most half of it.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(700);
/// Datagrams that must all be lost before a ping has failed.
const UDP_ATTEMPTS: usize = 3;
/// Time limit for connecting and the ack together.
const TCP_TIMEOUT: Duration = Duration::from_secs(2);
/// More than any datagram of gossip with an ack.
const READ_BYTES: usize = 2_048;
/// The IP header and the UDP header.
const IPV4_HEADER_BYTES: usize = 20 + 8;
const IPV6_HEADER_BYTES: usize = 40 + 8;

/// Pings one member. All its pings have the same number.
pub(crate) struct Pinger {
    envelope: Envelope,
    source: IpAddr,
    target: SocketAddr,
    ping: Ping,
}

/// A member's answer. Serf and older agents report neither field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reply {
    /// How far this node's clock is ahead of the member's.
    pub(crate) ahead_ms: Option<i64>,
    /// Whether a datagram of this pinger has arrived.
    pub(crate) has_seen_udp: Option<bool>,
}

impl Pinger {
    /// `source`: the address that this node's gossip is bound to.
    pub(super) fn new(envelope: Envelope, source: IpAddr, name: &str, target: SocketAddr) -> io::Result<Pinger> {
        let seq = regrow_sys::random::random() as u32;
        let ping = Ping { seq, node: name.to_owned(), brief: true, diagnostic: true, ..Ping::default() };
        // Compression would remove the padding.
        Ok(Pinger { envelope: Envelope { compress: false, ..envelope }, source, target, ping })
    }

    /// The member's gossip address.
    pub(crate) fn target(&self) -> SocketAddr {
        self.target
    }

    /// Pings over UDP.
    pub(crate) async fn udp(&self) -> Option<Reply> {
        self.udp_padded(0).await
    }

    /// Pings with IP packets of this size. If a router reports a smaller MTU, the kernel fragments the next attempt.
    pub(crate) async fn udp_padded(&self, packet_bytes: usize) -> Option<Reply> {
        for _ in 0..UDP_ATTEMPTS {
            if let Ok(Ok(reply)) = timeout(ROUND_TRIP_MAX, self.exchange_datagrams(packet_bytes)).await {
                return Some(reply);
            }
        }
        None
    }

    /// Pings over TCP.
    pub(crate) async fn tcp(&self) -> Option<Reply> {
        timeout(TCP_TIMEOUT, self.exchange_on_stream()).await.ok()?.ok()
    }

    /// Connects from the same address as gossip does.
    pub(crate) async fn connect(&self) -> io::Result<TcpStream> {
        stream::connect(self.source, self.target).await
    }

    /// The MTU that the kernel assumes for the way to the member.
    pub(crate) async fn route_mtu(&self) -> io::Result<usize> {
        let socket = self.socket().await?;
        let mtu = if self.target.is_ipv4() { sockopt::ip_mtu(&socket) } else { sockopt::ipv6_mtu(&socket) };
        Ok(mtu? as usize)
    }

    async fn socket(&self) -> io::Result<UdpSocket> {
        let source = match (self.source, self.target) {
            (IpAddr::V6(_), SocketAddr::V4(_)) => Ipv4Addr::UNSPECIFIED.into(),
            (IpAddr::V4(_), SocketAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            (source, _) => source,
        };
        let socket = UdpSocket::bind((source, 0)).await?;
        socket.connect(self.target).await?;
        Ok(socket)
    }

    /// Receivers ignore what follows a ping's map, so that is where the padding goes.
    fn datagram(&self, packet_bytes: usize) -> io::Result<Vec<u8>> {
        let (mut message, mut rng) = (self.ping.encode(), node::seeded());
        let headers = if self.target.is_ipv4() { IPV4_HEADER_BYTES } else { IPV6_HEADER_BYTES };
        let unpadded = headers + self.envelope.seal_packet(message.clone(), false, &mut rng).len();
        message.resize(message.len() + packet_bytes.saturating_sub(unpadded), 0);
        Ok(self.envelope.seal_packet(message, false, &mut rng))
    }

    async fn exchange_datagrams(&self, packet_bytes: usize) -> io::Result<Reply> {
        let (socket, datagram) = (self.socket().await?, self.datagram(packet_bytes)?);
        let (sent, mut buffer) = (Instant::now(), vec![0; READ_BYTES]);
        socket.send(&datagram).await?;
        let length = socket.recv(&mut buffer).await?;
        let parts = self.envelope.open_packet(&buffer[..length]).map_err(io::Error::other)?;
        let part = parts.iter().find(|part| part.kind == swim_type::ACK).ok_or(io::ErrorKind::InvalidData)?;
        let (ack, _) = Ack::decode(&part.body).map_err(io::Error::other)?;
        self.reply(&ack, sent.elapsed())
    }

    async fn exchange_on_stream(&self) -> io::Result<Reply> {
        let request = self.envelope.seal_stream(&self.ping.encode(), &mut node::seeded());
        let mut stream = self.connect().await?;
        let (sent, mut buffer, mut received) = (Instant::now(), vec![0; READ_BYTES], StreamBuffer::default());
        stream.write_all(&request).await?;
        loop {
            let length = stream.read(&mut buffer).await?;
            match received.feed(&buffer[..length], &self.envelope).map_err(io::Error::other)? {
                Feed::Message(StreamMessage::Ack(ack)) => return self.reply(&ack, sent.elapsed()),
                Feed::More if length > 0 => {}
                Feed::More | Feed::Message(_) => return Err(io::ErrorKind::InvalidData.into()),
            }
        }
    }

    /// Assumes that the member read its clock halfway through the round trip (Cristian's algorithm).
    fn reply(&self, ack: &Ack, round_trip: Duration) -> io::Result<Reply> {
        if ack.seq != self.ping.seq {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let halfway_ms = now().0.saturating_sub(round_trip.as_millis() as u64 / 2);
        let diagnosis = Diagnosis::decode(&ack.payload);
        let timely = diagnosis.filter(|_| round_trip <= ROUND_TRIP_MAX);
        Ok(Reply {
            ahead_ms: timely.and_then(|diagnosis| halfway_ms.checked_signed_diff(diagnosis.clock_ms)),
            has_seen_udp: diagnosis.map(|diagnosis| diagnosis.has_seen_udp),
        })
    }
}
