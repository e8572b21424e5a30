//! Repeats a step while the cluster is not ready for it.

use regrow_client::exit::{Code, Failure, say};
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(500);
/// After this time the user is told what the command waits for.
const SILENT_MAX: Duration = Duration::from_secs(5);

/// Repeats `step` while it fails with `Unreachable` or `TimedOut`, and returns its last result.
pub(super) async fn retry<T>(limit: Duration, step: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    let (start, mut has_said) = (Instant::now(), false);
    loop {
        match step().await {
            Err(Failure { code: Code::Unreachable | Code::TimedOut, message }) if start.elapsed() < limit => {
                if start.elapsed() > SILENT_MAX && !std::mem::replace(&mut has_said, true) {
                    let why = message.lines().next().unwrap_or_default();
                    say(format!("Waiting up to {}: {why}", humantime::format_duration(limit)));
                }
                tokio::time::sleep(PAUSE).await;
            }
            result => return result,
        }
    }
}

/// The failure that makes [`retry`] go on.
pub(super) fn not_yet(why: impl std::fmt::Display) -> Failure {
    Failure::new(Code::TimedOut, why)
}
