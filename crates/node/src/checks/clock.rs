//! The `clock` check: how far this node's clock is from the cluster's.

use regrow_model::duration::Span;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// The last measured offset of this node's clock.
#[derive(Debug, Default)]
pub(crate) struct Clock {
    ahead_ms: Mutex<Option<i64>>,
}

impl Clock {
    pub(crate) fn set_offset(&self, ahead_ms: Option<i64>) {
        *self.ahead_ms.lock().unwrap_or_else(PoisonError::into_inner) = ahead_ms;
    }

    /// An unknown offset passes: a single node has no clock to compare with.
    pub(crate) fn look(&self, limit: Duration) -> (bool, String) {
        let Some(ahead_ms) = *self.ahead_ms.lock().unwrap_or_else(PoisonError::into_inner) else {
            return (true, "the offset of this node's clock is not known".to_owned());
        };
        let (offset, limit) = (Span(Duration::from_millis(ahead_ms.unsigned_abs())), Span(limit));
        if offset.0 <= limit.0 {
            return (true, format!("this node's clock is within {limit} of the cluster's"));
        }
        let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
        (false, format!("this node's clock is {offset} {direction} the cluster's; the limit is {limit}"))
    }
}
