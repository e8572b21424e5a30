//! The rate limit of channels.

use crate::decide::SendError;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

/// Source: Slack, "Rate limits": one message a second in a channel.
const INTERVAL: Duration = Duration::from_secs(1);

/// When each channel takes its next message. Clones share that.
#[derive(Clone, Default)]
pub(crate) struct Pacer(Arc<Mutex<BTreeMap<String, Arc<Mutex<Instant>>>>>);

impl Pacer {
    /// Runs a request a second after the last one to its channel, or after that one's `Retry-After`.
    pub(crate) async fn run<T>(
        &self,
        channel: &str,
        request: impl Future<Output = Result<T, SendError>>,
    ) -> Result<T, SendError> {
        let slot = {
            let (mut channels, now) = (self.0.lock().await, Instant::now());
            channels.retain(|_, slot| Arc::get_mut(slot).is_none_or(|unused| *unused.get_mut() > now));
            channels.entry(channel.to_owned()).or_insert_with(|| Arc::new(Mutex::new(now))).clone()
        };
        let mut next = slot.lock().await;
        sleep_until(*next).await;
        let result = request.await;
        *next = Instant::now() + if let Err(SendError::RateLimited(wait)) = result { wait } else { INTERVAL };
        result
    }
}
