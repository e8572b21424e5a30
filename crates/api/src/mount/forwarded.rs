//! Requests that reach a worker, which may pass them on to a control node.

use super::Api;
use super::guard::{Dialects, dialect_of, dialects};
use crate::access::Credentials;
use axum::http::{HeaderMap, Uri};
use regrow_model::Name;
use std::borrow::Cow;

/// The header with the name of the worker. Any client can set it, so it is only a default and never a right.
pub const VIA_WORKER: &str = "regrow-via-worker";

/// Finds the token of a request, wherever the clients of its API put it.
pub struct TokenFinder(Dialects);

impl TokenFinder {
    /// For requests to these APIs.
    pub fn of(apis: &[Api]) -> TokenFinder {
        TokenFinder(dialects(apis))
    }

    /// The token by which the guard would identify the caller.
    pub fn token(&self, uri: &Uri, headers: &HeaderMap) -> Option<String> {
        let of_dialect = dialect_of(&self.0, uri).and_then(|dialect| (dialect.token)(uri, headers));
        of_dialect.or_else(|| Credentials::of(headers).token().map(Cow::into_owned))
    }
}

/// The worker to which the client has sent a request.
pub fn via_worker(headers: &HeaderMap) -> Option<Name> {
    headers.get(VIA_WORKER)?.to_str().ok()?.parse().ok()
}
