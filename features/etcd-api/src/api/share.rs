//! Makes the responses to a caller with a [share](regrow_api::access::share) count as [unread](regrow_api::access::unread).

use axum::{
    body::Body,
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use futures_util::{StreamExt, stream};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use regrow_store::limits::REQUEST_BYTES_MAX;
use tokio::sync::OwnedSemaphorePermit;

use regrow_api::access::RequestContext;
use regrow_api::access::share::{Claim, CostClass};
use regrow_api::access::unread::Unread;

/// The lanes that the responses to one caller pass through.
#[derive(Clone)]
pub(super) struct Share {
    keys: Claim,
    ranges: Claim,
    pub(super) unread: Unread,
}

impl Share {
    /// `None`: the caller has no share.
    pub(super) fn of(context: &RequestContext) -> Option<Share> {
        let (keys, ranges) =
            (Claim::new(context, CostClass::KeyResponse)?, Claim::new(context, CostClass::RangeResponse)?);
        Some(Share { keys, ranges, unread: Unread::of(context)? })
    }

    /// Waits for the place of a call whose response has up to `bytes`. `None`: it returns no keys.
    pub(super) async fn place(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        match bytes {
            0 => None,
            1..=REQUEST_BYTES_MAX => Some(self.keys.take().await),
            _ => Some(self.ranges.take().await),
        }
    }
}

/// For the calls that do not take the fast path.
pub(super) async fn wait(State(share): State<Share>, request: Request, next: Next) -> Response {
    if !may_return_many_keys(&request) {
        return share.unread.hold_response(next.run(request).await, None).await;
    }
    let place = share.ranges.take().await;
    let response = next.run(request).await;
    if response.body().size_hint().exact().is_some() {
        return share.unread.hold_response(response, Some(place)).await;
    }
    // A response of gRPC has no size. Its message is the first frame.
    let (parts, mut body) = response.into_parts();
    let first = match body.frame().await.map(|frame| frame.map(Frame::into_data)) {
        Some(Ok(Ok(message))) => Some(Ok(Frame::data(share.unread.hold(message).await))),
        Some(Ok(Err(trailers))) => Some(Ok(trailers)),
        Some(Err(error)) => Some(Err(error)),
        None => None,
    };
    Response::from_parts(parts, Body::new(StreamBody::new(stream::iter(first).chain(BodyStream::new(body)))))
}

/// Reads of etcd 2's API have a limit of their own, and may be watches.
fn may_return_many_keys(request: &Request) -> bool {
    const CALLS: [&str; 6] = ["KV/Range", "KV/DeleteRange", "KV/Txn", "kv/range", "kv/deleterange", "kv/txn"];
    CALLS.iter().any(|call| request.uri().path().ends_with(call)) && !request.uri().path().starts_with("/v2/")
}
