//! Gives the guard the tokens in the store, and their changes.
//!
//! While the store is unreachable the guard keeps its tokens. A token that is revoked meanwhile is refused here as soon
//! as the store is back.

use super::revocations::{Revocations, revoke_again};
use crate::background::Ticker;
use regrow_api::access::Guard;
use regrow_model::access::{TOKENS, Token};
use regrow_store::{Error, EventKind, Pages, Revision, Store, Watch, WatchItem, WatchRequest};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The pause before the next try to reach the store.
const PAUSE: Duration = Duration::from_millis(500);

/// See the module.
pub(super) struct Follower {
    source: Source,
    watch: Watch,
}

struct Source {
    store: Arc<dyn Store>,
    guard: Guard,
    revocations: Revocations,
}

impl Follower {
    /// Gives the guard all tokens. `data`: the node's data folder.
    pub(super) async fn begin(store: Arc<dyn Store>, guard: Guard, data: &Path) -> Result<Follower, Error> {
        let mut source = Source { store, guard, revocations: Revocations::read(data) };
        let watch = source.load().await?;
        Ok(Follower { source, watch })
    }

    /// Runs until the store is closed.
    pub(super) async fn run(&mut self, ticker: Ticker) {
        loop {
            ticker.ran();
            match self.watch.next().await {
                Some(Ok(WatchItem::Events { events, .. })) => {
                    for event in events {
                        let revision = event.kv.mod_revision.0;
                        let Some(id) = std::str::from_utf8(&event.kv.key).ok().and_then(|key| key.strip_prefix(TOKENS))
                        else {
                            continue;
                        };
                        let put = event.kind == EventKind::Put;
                        let token = if put { self.source.token(&event.kv.key, &event.kv.value).await } else { None };
                        self.source.guard.set_token(id, token.map(|(_, token)| token), revision);
                    }
                }
                Some(Ok(WatchItem::Progress { .. })) => {}
                Some(Err(Error::Closed)) | None => return,
                Some(Err(error)) => {
                    tracing::warn!("reading all tokens again, because their watch ended: {error}");
                    self.watch = loop {
                        match self.source.load().await {
                            Ok(watch) => break watch,
                            Err(Error::Closed) => return,
                            Err(_) => tokio::time::sleep(PAUSE).await,
                        }
                    };
                }
            }
        }
    }
}

impl Source {
    /// Gives the guard all tokens, and watches them.
    async fn load(&mut self) -> Result<Watch, Error> {
        let store = self.store.clone();
        let mut pages = Pages::of(&*store, TOKENS, Revision(0));
        let mut all = Vec::new();
        while let Some(kv) = pages.next().await? {
            if let Some((id, token)) = self.token(&kv.key, &kv.value).await {
                all.push((id, token, kv.mod_revision.0));
            }
        }
        let revision = pages.revision();
        self.guard.set_tokens(all, revision.0);
        store.watch(WatchRequest::prefix(TOKENS).from(Revision(revision.0 + 1))).await
    }

    /// As [`record`]. A token that a restore has brought back is revoked again, here and in the store.
    async fn token(&mut self, key: &[u8], value: &[u8]) -> Option<(String, Token)> {
        let (id, mut token) = record(key, value)?;
        if self.revocations.has_returned(&mut token)
            && let Some(revoked) = &token.revoked
            && let Err(error) = revoke_again(&self.store, &id, revoked).await
        {
            tracing::warn!("token/{id} is refused here, but the store has it as valid: {error}");
        }
        Some((id, token))
    }
}

/// Reads a token's id and record from a key and its value. A wrong record is ignored, with a warning.
pub fn record(key: &[u8], value: &[u8]) -> Option<(String, Token)> {
    let id = std::str::from_utf8(key).ok()?.strip_prefix(TOKENS)?;
    match serde_json::from_slice(value) {
        Ok(token) => Some((id.to_owned(), token)),
        Err(error) => {
            tracing::warn!("ignoring the record of token/{id}: {error}");
            None
        }
    }
}
