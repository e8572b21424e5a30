//! Bounds the responses that one caller has not read yet, over all its connections.
//!
//! A request keeps its [place](super::share) until its response is counted here. So a caller that does not read holds the counted
//! bytes and one response for each place, and its further requests wait.

use super::RequestContext;
use super::share::{Claim, CostClass, UNREAD_KIB_MAX};
use axum::body::{Body, Bytes, HttpBody};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tokio::sync::{OwnedSemaphorePermit, TryAcquireError};

/// Smaller responses are not counted and never wait.
const FREE_BYTES: usize = 4 << 10;

/// A larger response counts as this much, so that one stalled client does not stop the others with the same token.
const COUNTED_KIB_MAX: usize = UNREAD_KIB_MAX / 4;

/// The unread responses of one caller.
#[derive(Clone)]
pub struct Unread(Claim);

impl Unread {
    /// `None`: the caller has no share.
    pub fn of(context: &RequestContext) -> Option<Unread> {
        Claim::new(context, CostClass::UnreadKib).map(Unread)
    }

    /// Waits until a response of `bytes` fits. It counts until the result is dropped.
    pub async fn count(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Some(self.0.take_many(counted_kib(bytes)?).await)
    }

    /// The same, but fails instead of waiting.
    pub fn try_count(&self, bytes: usize) -> Result<Option<OwnedSemaphorePermit>, TryAcquireError> {
        counted_kib(bytes).map(|kib| self.0.try_take_many(kib)).transpose()
    }

    /// The same bytes, counted until the last of them has been sent.
    pub async fn hold(&self, bytes: Bytes) -> Bytes {
        match self.count(bytes.len()).await {
            Some(counted) => Bytes::from_owner(Held(bytes, counted)),
            None => bytes,
        }
    }

    /// The same for a response. One that is larger than it counts keeps the `place` of its request too. A stream has no size
    /// and is not in memory, so it is not counted.
    pub async fn hold_response(&self, response: Response, place: Option<OwnedSemaphorePermit>) -> Response {
        if response.body().size_hint().exact().is_none_or(|bytes| bytes <= FREE_BYTES as u64) {
            return response;
        }
        let (parts, body) = response.into_parts();
        let Ok(bytes) = axum::body::to_bytes(body, usize::MAX).await else {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        };
        let bytes = self.hold(bytes).await;
        let bytes = match place.filter(|_| bytes.len() > COUNTED_KIB_MAX << 10) {
            Some(place) => Bytes::from_owner(Held(bytes, place)),
            None => bytes,
        };
        Response::from_parts(parts, Body::from(bytes))
    }
}

fn counted_kib(bytes: usize) -> Option<u32> {
    (bytes > FREE_BYTES).then(|| (bytes >> 10).min(COUNTED_KIB_MAX) as u32)
}

struct Held(Bytes, #[expect(dead_code, reason = "held as long as the bytes")] OwnedSemaphorePermit);

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}
