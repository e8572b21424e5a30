//! A worker has no list of tokens. It asks a control node about each one that a client shows.

use super::Uplink;
use super::wire::{Call, Reply};
use regrow_api::access::Guard;
use regrow_model::access::{Seal, Token, is_token};
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// A revoked token works for at most so long.
const TRUSTED_FOR: Duration = Duration::from_secs(2);

/// Anybody can show a token, so most calls of the uplink stay free for the worker itself.
static ASKING: Semaphore = Semaphore::const_new(4);

/// The valid tokens that clients have shown.
#[derive(Default)]
pub(super) struct KnownTokens(Mutex<Known>);

#[derive(Default)]
struct Known {
    tokens: BTreeMap<Seal, (Instant, (String, Box<Token>))>,
    /// Counts the changes, by which the guard tells newer records from older ones.
    changes: i64,
}

impl KnownTokens {
    /// Brings the guard up to date on a token. Without a control node, it keeps what it knows.
    pub(super) async fn refresh(&self, secret: &str, guard: &Guard, uplink: &Uplink) {
        let seal = Seal::of(secret);
        let is_fresh = lock(&self.0).tokens.get(&seal).is_some_and(|(at, _)| at.elapsed() < TRUSTED_FOR);
        if is_fresh || !is_token(secret) || uplink.0.session.borrow().is_none() {
            return;
        }
        let _place = ASKING.acquire().await;
        let Ok(Reply::Token(new)) = uplink.call(Call::Token(secret.to_owned())).await else { return };
        let mut known = lock(&self.0);
        let old = known.tokens.remove(&seal).map(|(_, old)| old);
        if let Some((id, _)) = new.as_ref().or(old.as_ref()).filter(|_| old != new) {
            known.changes += 1;
            guard.set_token(id, new.clone().map(|(_, token)| *token), known.changes);
        }
        known.tokens.extend(new.map(|new| (seal, (Instant::now(), new))));
    }
}
