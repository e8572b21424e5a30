//! Makes a request wait for its caller's [share](crate::access::share) of the agent.

use super::body::is_archive;
use super::{FailureReason, Permissions, RequestLine, usage};
use crate::access::RequestContext;
use crate::access::share::{BODY_BYTES_MAX, Claim, Cost};
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use regrow_control::access::{Access, Asked};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::OwnedSemaphorePermit;

/// A larger response keeps its units until the client has read it.
const RESPONSE_BYTES_FREE: u64 = 4 << 20;

/// The units that a request holds. It is among the extensions of the request, unless its caller has no share.
#[derive(Clone)]
pub(crate) struct Share {
    claim: Claim,
    held: Arc<Mutex<Option<OwnedSemaphorePermit>>>,
}

impl Share {
    /// Frees the units while the request only waits.
    pub(crate) async fn released<T>(&self, wait: impl Future<Output = T>) -> T {
        self.replace(None);
        let result = wait.await;
        self.replace(Some(self.claim.take().await));
        result
    }

    fn replace(&self, units: Option<OwnedSemaphorePermit>) -> Option<OwnedSemaphorePermit> {
        std::mem::replace(&mut self.held.lock().unwrap_or_else(PoisonError::into_inner), units)
    }
}

pub(super) async fn wait(State(permissions): State<Permissions>, mut request: Request, next: Next) -> Response {
    let (method, uri) = (request.method(), request.uri());
    let line = RequestLine { method, path: uri.path(), query: uri.query().unwrap_or("") };
    let asked = permissions.asked(line);
    // An archive goes to the disk piece by piece.
    let is_kept = !is_archive(&request);
    let body_bytes = if is_kept { request.body().size_hint().exact().unwrap_or(BODY_BYTES_MAX) } else { 0 };
    let context = request.extensions().get::<RequestContext>();
    let claim = context.zip(asked).and_then(|(context, asked)| Claim::new(context, cost(line, asked), body_bytes));
    let Some(claim) = claim else { return next.run(request).await };
    if body_bytes > BODY_BYTES_MAX {
        let most = BODY_BYTES_MAX >> 20;
        let refusal =
            usage(format!("the body is too large: without the right to apply a spec, it may have {most} MiB"));
        let reason = Extension(FailureReason(refusal.error.clone()));
        return (StatusCode::PAYLOAD_TOO_LARGE, reason, Json(refusal)).into_response();
    }
    if is_kept && !request.body().is_end_stream() {
        request = request.map(|body| Body::new(http_body_util::Limited::new(body, BODY_BYTES_MAX as usize)));
    }
    let share = Share { held: Arc::new(Mutex::new(Some(claim.take().await))), claim };
    request.extensions_mut().insert(share.clone());
    let response = next.run(request).await;
    hold(response, share.replace(None)).await
}

fn cost(RequestLine { method, path, .. }: RequestLine<'_>, asked: Asked<'_>) -> Cost {
    match asked {
        Asked::Logs => Cost::Chosen,
        Asked::Objects(Access::Read, _) if method == Method::POST => Cost::Chosen,
        Asked::Objects(Access::Read, _) | Asked::SomeObjects(Access::Read, _) => Cost::Report,
        Asked::Overview(_) | Asked::SomeOverview(_) => Cost::Report,
        Asked::Store if method == Method::GET || path == "/v1/txn" => Cost::Report,
        Asked::Store => Cost::Small,
        Asked::Objects(Access::Write, _) | Asked::SomeObjects(Access::Write, _) | Asked::Object(..) => Cost::Small,
        Asked::Health | Asked::Public | Asked::Script(_) | Asked::Signed | Asked::Secret(_) => Cost::Small,
        Asked::Keys(..) | Asked::Leases(_) | Asked::Maintenance(_) | Asked::Members(_) | Asked::Credentials(_) => {
            Cost::Small
        }
    }
}

async fn hold(response: Response, units: Option<OwnedSemaphorePermit>) -> Response {
    struct Held(Bytes, #[expect(dead_code, reason = "held as long as the response")] Option<OwnedSemaphorePermit>);
    impl AsRef<[u8]> for Held {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    // A stream has no size, and is not in memory.
    if response.body().size_hint().exact().is_none_or(|bytes| bytes <= RESPONSE_BYTES_FREE) {
        return response;
    }
    let (parts, body) = response.into_parts();
    match axum::body::to_bytes(body, usize::MAX).await {
        Ok(bytes) => Response::from_parts(parts, Bytes::from_owner(Held(bytes, units)).into()),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
