//! Whether a member of a Valkey that starts may be the primary again.

use std::time::Duration;

/// Sentinel needs 5 s to see a failure, and tries a failover every 20 s.
const FAILOVER_TIME_MAX: Duration = Duration::from_secs(45);

/// What a member knows that still counts as the primary when it starts.
#[derive(Clone, Copy)]
pub(crate) struct FormerPrimary {
    /// The database has had a primary, so this is no first start.
    pub(crate) has_served: bool,
    pub(crate) is_empty: bool,
    pub(crate) is_any_replica_up: bool,
}

impl FormerPrimary {
    /// Its files may have less than its replicas, which would all copy it. So one of them is to take over first. If none can, some
    /// data is better than none.
    pub(crate) fn awaits_failover(self, waited: Duration) -> bool {
        self.has_served && self.is_any_replica_up && (self.is_empty || waited < FAILOVER_TIME_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_runs_comes_first() {
        let crashed = FormerPrimary { has_served: true, is_empty: false, is_any_replica_up: true };
        for (member, seconds, expected) in [
            (crashed, 0, true),
            (crashed, 45, false),
            (FormerPrimary { is_empty: true, ..crashed }, 3_600, true),
            (FormerPrimary { is_any_replica_up: false, ..crashed }, 0, false),
            (FormerPrimary { has_served: false, is_empty: true, ..crashed }, 0, false),
        ] {
            assert_eq!(member.awaits_failover(Duration::from_secs(seconds)), expected);
        }
    }
}
