//! Pauses that grow with each failure. Pure: the caller counts the failures and does the waiting.

use std::time::Duration;

/// The first pause, and the longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The pause after one failure.
    pub first: Duration,
    /// No pause is longer.
    pub max: Duration,
}

impl Backoff {
    /// From `first` up to `max`.
    pub const fn new(first: Duration, max: Duration) -> Backoff {
        Backoff { first, max }
    }

    /// The same in seconds.
    pub const fn secs(first: u64, max: u64) -> Backoff {
        Backoff::new(Duration::from_secs(first), Duration::from_secs(max))
    }

    /// The pause after so many failures in a row: `first` after one, and twice as long after each further one. 0 counts as 1.
    pub fn after(self, failures: u32) -> Duration {
        let factor = 1_u32.checked_shl(failures.saturating_sub(1)).unwrap_or(u32::MAX);
        self.first.saturating_mul(factor).min(self.max)
    }

    /// The pause after `previous`, for a caller that keeps the pause instead of a count.
    pub fn following(self, previous: Duration) -> Duration {
        previous.saturating_mul(2).max(self.first).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest() {
        let pauses = [0, 1, 2, 3, 6, 7, 33, u32::MAX].map(|failures| Backoff::secs(1, 60).after(failures).as_secs());
        assert_eq!(pauses, [1, 1, 2, 4, 32, 60, 60, 60]);
        assert_eq!([0, 8, 32].map(|it| Backoff::secs(1, 60).following(Duration::from_secs(it)).as_secs()), [1, 16, 60]);
    }
}
