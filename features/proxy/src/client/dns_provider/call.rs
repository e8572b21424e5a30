//! Bounds a call to a provider, and repeats it while the provider throttles.

use super::error::ApiError;
use std::time::Duration;

/// Longest time for one call, with the pauses that a throttling provider asks for.
pub(super) const CALL_MAX: Duration = Duration::from_secs(20);
const RETRIES: u32 = 3;
/// It doubles with each retry.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The requests for several names are throttled together, and must not come again together.
const JITTER_MS: u64 = 1_000;

/// Every request has the same effect when it is repeated.
pub(super) async fn call<T, F>(limit: Duration, request: impl Fn() -> F) -> Result<T, ApiError>
where
    F: Future<Output = Result<T, ApiError>>,
{
    let tries = async move {
        for retry in 0..RETRIES {
            let pause = match request().await {
                Err(ApiError::Throttled { retry_after, .. }) => retry_after.unwrap_or(FIRST_PAUSE * 2_u32.pow(retry)),
                result => return result,
            };
            let jitter = Duration::from_millis(regrow_sys::random::random() % JITTER_MS);
            tokio::time::sleep(pause + jitter).await;
        }
        request().await
    };
    tokio::time::timeout(limit, tries).await.unwrap_or(Err(ApiError::Timeout(limit)))
}
