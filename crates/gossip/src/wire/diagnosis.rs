//! The payload of the ack to a diagnostic ping.

/// The first byte. Serf and older agents answer with a coordinate, which starts with 1, or with nothing.
const MARKER: u8 = b'D';

/// What a member reports to a diagnostic ping.
///
/// Shape: the marker, `has_seen_udp` as one byte, `clock_ms` as 8 bytes big-endian. Further bytes are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Diagnosis {
    /// Its wall clock, in milliseconds since 1970.
    pub clock_ms: u64,
    /// A diagnostic ping with the same number has arrived over UDP.
    pub has_seen_udp: bool,
}

impl Diagnosis {
    /// The payload.
    pub fn encode(self) -> Vec<u8> {
        [&[MARKER, u8::from(self.has_seen_udp)][..], &self.clock_ms.to_be_bytes()].concat()
    }

    /// `None` for any other payload.
    pub fn decode(payload: &[u8]) -> Option<Self> {
        let [MARKER, seen, clock @ ..] = payload else { return None };
        Some(Self { clock_ms: u64::from_be_bytes(*clock.first_chunk()?), has_seen_udp: *seen != 0 })
    }
}
