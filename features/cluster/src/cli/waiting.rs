//! Repeats a step while the cluster is not ready for it.

use regrow_client::exit::{Code, Failure};
use regrow_client::wait::Wait;
use std::time::Duration;

/// Repeats `step` while it fails with `Unreachable` or `TimedOut`, and returns its last result.
pub(super) async fn retry<T>(limit: Duration, step: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    Wait::up_to(limit).retry(step).await
}

/// The failure that makes [`retry`] go on.
pub(super) fn not_yet(why: impl std::fmt::Display) -> Failure {
    Failure::new(Code::TimedOut, why)
}
