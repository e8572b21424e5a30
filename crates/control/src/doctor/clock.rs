//! Clock skew and time synchronisation.

use super::finding::{Finding, Reading};
use regrow_text::counted;

use std::fmt;

/// A larger offset is a problem. Synchronised clocks are within milliseconds; etcd warns at the same limit.
pub const OFFSET_MS_MAX: u64 = 1_000;

/// How to set a clock right.
pub const FIX: &str = "timedatectl set-ntp true; with chrony also: chronyc makestep";

/// How far a node's clock is from the median of the cluster's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offset {
    /// Negative: the node is behind.
    pub ahead_ms: i64,
    /// How many other clocks it was compared with.
    pub peers: usize,
}

impl Offset {
    /// From how far the node is ahead of each peer. `None` without peers.
    ///
    /// The node's own clock counts too, so only the wrong one of three has an offset. Where two halves disagree, both
    /// get the whole difference: otherwise skew between two nodes would go unseen.
    pub fn median(ahead_ms: &[i64]) -> Option<Offset> {
        let peers = ahead_ms.len();
        let mut all = [ahead_ms, &[0]].concat();
        all.sort_unstable();
        let ahead_ms = std::cmp::max_by_key(all[peers / 2], all[peers.div_ceil(2)], |ms| ms.unsigned_abs());
        (peers > 0).then_some(Offset { ahead_ms, peers })
    }

    /// The offset of a peer, from how far this node is ahead of it and of the other peers.
    pub fn of_peer(ahead_of_peer_ms: i64, ahead_of_others_ms: &[i64]) -> Option<Offset> {
        let from_peer = ahead_of_others_ms.iter().chain(&[0]).map(|ms| ms.saturating_sub(ahead_of_peer_ms));
        Offset::median(&from_peer.collect::<Vec<_>>())
    }

    /// Whether it is over [`OFFSET_MS_MAX`].
    pub fn is_over_limit(self) -> bool {
        self.ahead_ms.unsigned_abs() > OFFSET_MS_MAX
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.ahead_ms.unsigned_abs() as f64 / 1_000.0;
        let direction = if self.ahead_ms < 0 { "behind" } else { "ahead of" };
        match self.peers {
            1 => write!(formatter, "{seconds:.1} s {direction} the only other clock (either may be wrong)"),
            peers => write!(formatter, "{seconds:.1} s {direction} the cluster (the median of {} clocks)", peers + 1),
        }
    }
}

/// Judges the offset of a node that has peers.
pub fn skew(offset: Option<Offset>) -> Finding {
    match offset {
        None => Finding::unreadable("clock skew", "no peer reports its time over gossip"),
        Some(offset) if offset.is_over_limit() => Finding::problem(format!("the clock is {offset}")).with_fix(FIX),
        Some(Offset { ahead_ms, peers }) => Finding::ok(format!(
            "the clock agrees with the cluster: {ahead_ms:+} ms, measured with {}",
            counted(peers, "peer")
        )),
    }
}

/// Judges whether a time server keeps the clock right.
pub fn synchronisation(is_synchronised: Reading<bool>) -> Finding {
    match is_synchronised {
        Ok(true) => Finding::ok("the clock is synchronised with a time server"),
        Ok(false) => Finding::note("the clock is not synchronised with a time server").with_fix(FIX),
        Err(why) => Finding::unreadable("time synchronisation", why),
    }
}
