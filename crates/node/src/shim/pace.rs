//! When a shim lets lines gather in the pipe. Waking up for a line costs ten times as much as keeping it.

use std::time::{Duration, Instant};

/// How late a line is read at most. Its timestamp is late by as much.
pub(super) const PAUSE: Duration = Duration::from_millis(5);
/// Reads are counted for so long.
const WINDOW: Duration = Duration::from_millis(100);
/// So many reads in a window are made at once.
const PROMPT_READS: usize = 10;
/// After so many bytes in a window there are no pauses: the pipe could fill up, and block the program.
const SLOW_BYTES_MAX: usize = 32 << 10;

/// The reads of the current window.
#[derive(Debug)]
pub(super) struct Pace {
    since: Instant,
    /// For each stream.
    reads: [usize; 2],
    bytes: usize,
}

impl Pace {
    pub(super) fn new(now: Instant) -> Pace {
        Pace { since: now, reads: [0; 2], bytes: 0 }
    }

    pub(super) fn note(&mut self, stream: usize, bytes: usize, now: Instant) {
        if now.duration_since(self.since) >= WINDOW {
            *self = Pace::new(now);
        }
        self.reads[stream] += 1;
        self.bytes += bytes;
    }

    /// Whether to pause before the next read. Never while both streams are in use, whose lines would lose their order.
    pub(super) fn should_pause(&self) -> bool {
        self.reads.contains(&0) && self.reads.iter().sum::<usize>() > PROMPT_READS && self.bytes < SLOW_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether it pauses after 20 reads.
    fn pauses(gap_ms: u64, bytes: usize, streams: usize) -> bool {
        let start = Instant::now();
        let mut pace = Pace::new(start);
        (0..20).for_each(|read| pace.note(read % streams, bytes, start + Duration::from_millis(gap_ms * read as u64)));
        pace.should_pause()
    }

    #[test]
    fn only_many_small_writes_to_one_stream_gather() {
        assert!(pauses(1, 100, 1));
        assert!(!pauses(20, 100, 1), "few writes");
        assert!(!pauses(1, 4_096, 1), "a flood");
        assert!(!pauses(1, 100, 2), "both streams");
    }
}
