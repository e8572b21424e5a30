//! Answers diagnostic pings, by which members compare clocks and find the direction in which UDP is lost.
//!
//! They are pings rather than queries: a ping goes to one member, causes no event, and Serf answers it too.

use std::collections::VecDeque;
use std::net::SocketAddr;

use crate::gossip::Gossip;
use crate::wire::{Ack, Diagnosis, Envelope};

/// Pings that are remembered. The sender asks about one within seconds.
const SEEN_MAX: usize = 1024;

/// What the answers are made from.
#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    clock_ms: Option<u64>,
    /// The numbers of the latest pings over UDP.
    seen: VecDeque<u32>,
}

impl Diagnostics {
    pub(crate) fn payload(&self, seq: u32) -> Vec<u8> {
        let has_seen_udp = self.seen.contains(&seq);
        self.clock_ms.map(|clock_ms| Diagnosis { clock_ms, has_seen_udp }.encode()).unwrap_or_default()
    }
}

impl Gossip {
    /// Sets the wall clock for the next input, in milliseconds since 1970. It is only reported, never acted on.
    pub fn set_wall_clock(&mut self, clock_ms: u64) {
        self.diagnostics.clock_ms = Some(clock_ms);
    }

    /// The layers around messages, with the current keys.
    pub fn envelope(&self) -> &Envelope {
        &self.config.envelope
    }

    pub(crate) fn on_diagnostic_ping(&mut self, from: SocketAddr, seq: u32) {
        self.diagnostics.seen.truncate(SEEN_MAX - 1);
        self.diagnostics.seen.push_front(seq);
        // Without news: the socket that asks is not the member's gossip.
        self.send_plain(from, Ack { seq, payload: self.diagnostics.payload(seq) }.encode());
    }
}
