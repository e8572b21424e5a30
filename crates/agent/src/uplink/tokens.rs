//! A worker has no list of tokens. It asks a control node about each one that a client shows.

use super::Uplink;
use super::wire::{Call, Reply};
use regrow_api::AgentError;
use regrow_api::access::Guard;
use regrow_model::access::{Seal, Token, is_token};
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// A revoked token works for at most so long.
const TRUSTED_FOR: Duration = Duration::from_secs(2);

const UNCHECKED: &str = "this worker reaches no control node, so it cannot check the token";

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
    /// Brings the guard up to date on a token. Without a control node, it keeps what it knows, and cannot judge others.
    pub(super) async fn refresh(&self, secret: &str, guard: &Guard, uplink: &Uplink) -> Result<(), AgentError> {
        let seal = Seal::of(secret);
        let age = lock(&self.0).tokens.get(&seal).map(|(at, _)| at.elapsed());
        if age.is_some_and(|age| age < TRUSTED_FOR) || !is_token(secret) {
            return Ok(());
        }
        let cut_off = || age.map(drop).ok_or_else(|| AgentError::Unavailable(UNCHECKED.to_owned()));
        if uplink.0.session.borrow().is_none() {
            return cut_off();
        }
        let _place = ASKING.acquire().await;
        let Ok(Reply::Token(new)) = uplink.call(Call::Token(secret.to_owned())).await else { return cut_off() };
        let mut known = lock(&self.0);
        let old = known.tokens.remove(&seal).map(|(_, old)| old);
        if let Some((id, _)) = new.as_ref().or(old.as_ref()).filter(|_| old != new) {
            known.changes += 1;
            guard.set_token(id, new.clone().map(|(_, token)| *token), known.changes);
        }
        known.tokens.extend(new.map(|new| (seal, (Instant::now(), new))));
        Ok(())
    }
}
