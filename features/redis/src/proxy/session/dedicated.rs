//! Commands on a connection of the client's own.

use bytes::{BufMut, Bytes, BytesMut};
use regrow_redis_client::address::Address;
use std::time::Duration;
use tokio::time::{Instant, sleep};

use crate::slot::Slot;

use super::Session;
use crate::proxy::backend::{ASKING, Backend, Dedicated, RETRY_EVERY};
use crate::proxy::retry::{Decision, RetryContext, after_answer, again_after_break};

/// Where a command has been, and where it goes next.
pub(super) struct RetryState {
    pub(super) slot: Slot,
    pub(super) readonly: bool,
    redirections: u8,
    since: Option<Instant>,
    /// For once, instead of the slot's master.
    asked: Option<Address>,
}

impl RetryState {
    pub(super) fn new(slot: Slot, readonly: bool) -> Self {
        Self { slot, readonly, redirections: 0, since: None, asked: None }
    }

    fn retry_context(&mut self, fixed: bool) -> RetryContext {
        let since = *self.since.get_or_insert_with(Instant::now);
        RetryContext { redirections: self.redirections, since: since.elapsed(), readonly: self.readonly, fixed }
    }
}

impl Session {
    /// A connection to where a command goes next, and what has to be said before it. `Err`: the answer for the client.
    pub(super) async fn dedicated_connection(
        &mut self,
        retry: &mut RetryState,
    ) -> Result<(Dedicated, &'static [u8]), Bytes> {
        loop {
            if self.backend.is_retired() {
                self.backend = self.worker.backend();
            }
            let asked = retry.asked.take();
            let failed = match self.backend.dedicated(retry.slot, asked.as_ref(), self.client.proto.get()).await {
                Ok(Some(dedicated)) => return Ok((dedicated, if asked.is_some() { ASKING } else { b"" })),
                Ok(None) => Bytes::from(format!("-CLUSTERDOWN regrow: nobody serves slot {}\r\n", retry.slot)),
                Err(error) => Backend::broken_answer(false, &error),
            };
            self.backend.request_refresh();
            if retry.retry_context(self.backend.is_fixed()).since >= self.worker.limits.retry_for
                || self.client.is_closed()
            {
                return Err(failed);
            }
            self.worker.metrics.retried();
            sleep(RETRY_EVERY).await;
        }
    }

    /// Whether a command is sent again after this answer: only if it was not executed.
    pub(super) async fn should_retry(&mut self, retry: &mut RetryState, answer: &[u8], from: &Address) -> bool {
        // Only an error makes a command one that had trouble.
        if answer.first() != Some(&b'-') {
            return false;
        }
        let retry_context = retry.retry_context(self.backend.is_fixed());
        let pause = match after_answer(answer, from, retry_context, &self.worker.limits) {
            Decision::Deliver => return false,
            Decision::Moved(to) => {
                self.backend.moved(retry.slot, &to);
                retry.redirections += 1;
                Duration::ZERO
            }
            Decision::Ask(to) => {
                retry.asked = Some(to);
                retry.redirections += 1;
                Duration::ZERO
            }
            Decision::Later => RETRY_EVERY,
            Decision::Lookup => {
                self.backend.request_refresh();
                RETRY_EVERY
            }
        };
        if pause.is_zero() {
            self.worker.metrics.redirected();
        } else {
            self.worker.metrics.retried();
            sleep(pause).await;
        }
        true
    }

    /// Whether a command whose connection broke goes round again.
    pub(super) async fn should_retry_after_break(&mut self, retry: &mut RetryState) -> bool {
        self.backend.request_refresh();
        let again = again_after_break(true, retry.retry_context(self.backend.is_fixed()), &self.worker.limits)
            && !self.client.is_closed();
        if again {
            self.worker.metrics.retried();
            sleep(RETRY_EVERY).await;
        }
        again
    }

    /// Sends requests to a slot's master, and follows it where it goes. `judged`: the answer that says whether they were
    /// executed. `Err`: the answer for the client.
    pub(super) async fn call(
        &mut self,
        mut retry: RetryState,
        requests: &[u8],
        count: usize,
        judged: impl Fn(&[Bytes]) -> Bytes,
    ) -> Result<Vec<Bytes>, Bytes> {
        loop {
            let (mut dedicated, before) = self.dedicated_connection(&mut retry).await?;
            let connection = dedicated.connection().map_err(|error| Backend::broken_answer(false, &error))?;
            let from = connection.address.clone();
            let mut all = BytesMut::with_capacity(before.len() + requests.len());
            all.put_slice(before);
            all.put_slice(requests);
            let skip = usize::from(!before.is_empty());
            match connection.call(&all, count + skip).await {
                Ok(mut answers) => {
                    answers.drain(..skip);
                    let judged = judged(&answers);
                    if !self.should_retry(&mut retry, &judged, &from).await {
                        dedicated.give_back();
                        return Ok(answers);
                    }
                    dedicated.give_back();
                }
                Err(error) => {
                    if !self.should_retry_after_break(&mut retry).await {
                        return Err(Backend::broken_answer(true, &error));
                    }
                }
            }
        }
    }
}
