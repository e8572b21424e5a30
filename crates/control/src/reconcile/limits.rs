//! The runtime's bounds.

use std::time::Duration;

/// How long beyond its own bounds an action may stay without an outcome before it is planned again.
pub const ACTION_TIME_MAX: Duration = Duration::from_secs(60);
/// How long the pull of an image is waited for before it is asked for again. Docker then goes on with what it has begun.
pub const PULL_TIME_MAX: Duration = Duration::from_secs(5 * 60);
/// How long the preparation of data is waited for. A change of `user` touches every file.
pub const PREPARE_TIME_MAX: Duration = Duration::from_secs(60);
/// First wait after an action that failed and changed no record, or a commit that the store could not take.
pub const RETRY_FIRST: Duration = Duration::from_millis(100);
/// Longest such wait.
pub const RETRY_MAX: Duration = Duration::from_secs(10);
/// Observations kept for one object while it is busy: the latest of each check, and one exit.
pub const OBSERVATIONS_WAITING_MAX: usize = 32;
/// Events removed in one transaction when there are too many: below etcd's 128 operations.
pub const EVENTS_PRUNED_AT_ONCE: usize = 100;
/// Such transactions at a time, while events come faster than one removes them.
pub const PRUNES_IN_FLIGHT_MAX: usize = 8;
/// New slots that the leader assigns at once. The next batch is planned when the view has this one.
pub const NEW_SLOTS_AT_ONCE: usize = 256;
/// Decisions for the cluster that are in flight at once: a batch of new slots, and as many others.
pub const DECISIONS_IN_FLIGHT_MAX: usize = 2 * NEW_SLOTS_AT_ONCE;
