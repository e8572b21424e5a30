//! Decides when a shim lets lines gather in the pipe, so that it need not wake up for each.

use std::time::{Duration, Instant};

/// How late a line is read at most. Its timestamp is late by as much.
pub(super) const PAUSE: Duration = Duration::from_millis(40);
/// Reads are counted for so long.
const WINDOW: Duration = Duration::from_millis(100);
/// So many reads in a window are made at once.
const PROMPT_READS: usize = 10;
/// After so many bytes in a window there are no pauses: the pipe could fill up, and block the program.
const SLOW_BYTES_MAX: usize = 32 << 10;

/// The reads of the current window.
#[derive(Debug)]
pub(super) struct ReadRate {
    since: Instant,
    last: Instant,
    /// For each stream.
    reads: [usize; 2],
    bytes: usize,
}

impl ReadRate {
    pub(super) fn new(now: Instant) -> ReadRate {
        ReadRate { since: now, last: now, reads: [0; 2], bytes: 0 }
    }

    pub(super) fn note(&mut self, stream: usize, bytes: usize, now: Instant) {
        if now.duration_since(self.since) >= WINDOW {
            // A stream that is still as busy need not show that again.
            let is_busy = self.stream_to_pause() == Some(stream) && now.duration_since(self.last) < 2 * PAUSE;
            *self = ReadRate::new(now);
            self.reads[stream] = if is_busy { PROMPT_READS } else { 0 };
        }
        self.reads[stream] += 1;
        self.bytes += bytes;
        self.last = now;
    }

    /// The stream whose next read should wait. None while both are in use, because their lines would lose their order.
    pub(super) fn stream_to_pause(&self) -> Option<usize> {
        let is_slow_and_alone = self.reads.contains(&0) && self.bytes < SLOW_BYTES_MAX;
        self.reads.iter().position(|reads| *reads > PROMPT_READS).filter(|_| is_slow_and_alone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether it pauses after 20 reads.
    fn pauses(gap_ms: u64, bytes: usize, streams: usize) -> bool {
        let start = Instant::now();
        let mut read_rate = ReadRate::new(start);
        (0..20).for_each(|read| {
            read_rate.note(read % streams, bytes, start + Duration::from_millis(gap_ms * read as u64))
        });
        read_rate.stream_to_pause() == Some(0)
    }

    #[test]
    fn only_many_small_writes_to_one_stream_gather() {
        assert!(pauses(1, 100, 1));
        assert!(!pauses(20, 100, 1), "few writes");
        assert!(!pauses(1, 4_096, 1), "a flood");
        assert!(!pauses(1, 100, 2), "both streams");
    }

    #[test]
    fn pauses_go_on_until_the_stream_is_quiet() {
        let start = Instant::now();
        let mut read_rate = ReadRate::new(start);
        (0..PROMPT_READS).for_each(|_| read_rate.note(0, 100, start));
        for read in 1..=20 {
            read_rate.note(0, 2_000, start + PAUSE * read);
            assert_eq!(read_rate.stream_to_pause(), Some(0));
        }
        read_rate.note(0, 100, start + PAUSE * 20 + WINDOW);
        assert_eq!(read_rate.stream_to_pause(), None);
    }
}
