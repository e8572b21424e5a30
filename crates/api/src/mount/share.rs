//! Makes a request wait for its caller's [share](crate::access::share) of the agent.

use super::body::is_archive;
use super::{FailureReason, Permissions, RequestLine, is_below, usage};
use crate::access::RequestContext;
use crate::access::share::{Claim, CostClass};
use crate::access::unread::Unread;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures_util::StreamExt;
use regrow_control::access::{Access, Asked};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{OnceCell, OwnedSemaphorePermit};

/// Largest body of a caller with a share.
const BODY_BYTES_MAX: usize = 8 << 20;

/// A larger body needs a place in [`CostClass::LargeBody`]. Bodies are counted as they arrive, because many clients name no length.
const BODY_BYTES_FREE: usize = 64 << 10;

/// The place that a request holds. It is among the extensions of the request, unless its caller has no share.
#[derive(Clone)]
pub struct Share {
    claim: Claim,
    held: Arc<Mutex<Option<OwnedSemaphorePermit>>>,
}

impl Share {
    /// Frees the place while the request only waits.
    pub async fn released<T>(&self, wait: impl Future<Output = T>) -> T {
        self.replace(None);
        let result = wait.await;
        self.replace(Some(self.claim.take().await));
        result
    }

    fn replace(&self, place: Option<OwnedSemaphorePermit>) -> Option<OwnedSemaphorePermit> {
        std::mem::replace(&mut self.held.lock().unwrap_or_else(PoisonError::into_inner), place)
    }
}

/// The prefixes of the APIs that stream bodies.
pub(super) type Streaming = Arc<[&'static str]>;

pub(super) async fn wait(
    State((permissions, streaming)): State<(Permissions, Streaming)>,
    mut request: Request,
    next: Next,
) -> Response {
    let (method, uri) = (request.method(), request.uri());
    let line = RequestLine { method, path: uri.path(), query: uri.query().unwrap_or("") };
    let context = request.extensions().get::<RequestContext>();
    let claims = context.zip(permissions.asked(line)).and_then(|(context, asked)| {
        Some((
            Claim::new(context, lane(line, asked))?,
            Claim::new(context, CostClass::LargeBody)?,
            Unread::of(context)?,
        ))
    });
    let Some((claim, for_body, unread)) = claims else { return next.run(request).await };
    let place_of_body = Arc::new(OnceCell::new());
    // An archive goes to the disk piece by piece.
    let is_streamed = is_archive(&request) || streaming.iter().any(|prefix| is_below(prefix, request.uri().path()));
    if !is_streamed && !request.body().is_end_stream() {
        // Over HTTP/2 only the header tells it.
        let named = request.headers().get(header::CONTENT_LENGTH).and_then(|it| it.to_str().ok()?.parse().ok());
        if named.unwrap_or(request.body().size_hint().lower()) > BODY_BYTES_MAX as u64 {
            return too_large();
        }
        request = request.map(|body| counted(body, for_body, place_of_body.clone()));
    }
    let share = Share { held: Arc::new(Mutex::new(Some(claim.take().await))), claim };
    request.extensions_mut().insert(share.clone());
    let response = next.run(request).await;
    unread.hold_response(response, share.replace(None)).await
}

fn lane(line: RequestLine<'_>, asked: Asked<'_>) -> CostClass {
    let RequestLine { method, path, .. } = line;
    match asked {
        Asked::App { .. } if path.ends_with("/plan") || path.ends_with("/releases") => CostClass::Chosen,
        Asked::App { otherwise, .. } => lane(line, *otherwise),
        Asked::Logs => CostClass::Chosen,
        Asked::Objects(Access::Read, _) if method == Method::POST => CostClass::Chosen,
        Asked::Objects(Access::Read, _) | Asked::SomeObjects(Access::Read, _) => CostClass::Stored,
        Asked::Store if path == "/v1/txn" || path.starts_with("/v1/kv") && method == Method::GET => CostClass::Stored,
        Asked::Store if method == Method::GET => CostClass::Report,
        Asked::Overview(_) | Asked::SomeOverview(_) => CostClass::Report,
        Asked::Objects(Access::Write, _) | Asked::SomeObjects(Access::Write, _) | Asked::Object(..) => CostClass::Small,
        Asked::Health | Asked::Public | Asked::Script(_) | Asked::Signed | Asked::Secret(_) => CostClass::Small,
        Asked::Store | Asked::Keys(..) | Asked::Leases(_) | Asked::Shell(_) | Asked::Uplink => CostClass::Small,
        Asked::Maintenance(_) | Asked::Members(_) | Asked::Credentials(_) => CostClass::Small,
    }
}

fn too_large() -> Response {
    let most = BODY_BYTES_MAX >> 20;
    let refusal = usage(format!("the body is too large: without the right to apply a spec, it may have {most} MiB"));
    (StatusCode::PAYLOAD_TOO_LARGE, Extension(FailureReason(refusal.error.clone())), Json(refusal)).into_response()
}

/// The body up to its limit. When it turns out to be large, it waits for a place and leaves that in `place`.
fn counted(body: Body, claim: Claim, place: Arc<OnceCell<OwnedSemaphorePermit>>) -> Body {
    let (chunks, mut bytes) = (Body::new(http_body_util::Limited::new(body, BODY_BYTES_MAX)).into_data_stream(), 0);
    Body::from_stream(chunks.then(move |chunk| {
        bytes += chunk.as_ref().map_or(0, Bytes::len);
        let (claim, place) = (claim.clone(), place.clone());
        async move {
            if bytes > BODY_BYTES_FREE {
                place.get_or_init(|| claim.take()).await;
            }
            chunk
        }
    }))
}
