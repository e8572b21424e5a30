//! `Watch`: a stream of watches.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::{Bytes, BytesMut};
use futures_util::{
    FutureExt,
    stream::{BoxStream, StreamExt, unfold},
};
use h2::{SendStream, server::SendResponse};
use http::{HeaderMap, HeaderValue, Response, header};
use tonic::Status;

use crate::api::EtcdApi;
use crate::api::limits::MESSAGE_BYTES_MAX;
use crate::api::watch::{self, WatchResult};
use regrow_api::http::Call;
use regrow_api::http::grpc::{Messages, decoded, encode};
use regrow_api::http::response::send_data;

/// The path of the method.
pub(super) const PATH: &str = "/etcdserverpb.Watch/Watch";

/// Responses are sent together up to this number of bytes.
const BATCH_BYTES: usize = 16 * 1024;

/// Answers until the client ends the stream.
pub(super) async fn answer(api: Arc<EtcdApi>, call: Call) {
    let Call { request, respond } = call;
    let requests = unfold(Messages::new(request.into_body(), MESSAGE_BYTES_MAX), async |mut messages| {
        let message = messages.next().await.transpose()?;
        Some((message.and_then(decoded), messages))
    });
    let answers = watch::answers((*api).clone(), requests.boxed());
    // A client that is gone needs no response.
    let _ = send(answers, respond).await;
}

async fn send(mut answers: BoxStream<'static, WatchResult>, mut respond: SendResponse<Bytes>) -> Result<(), h2::Error> {
    let mut response = Response::new(());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let mut stream = respond.send_response(response, false)?;
    loop {
        let Some(first) = poll_fn(|context| next(&mut answers, &mut stream, context)).await else { return Ok(()) };
        let mut bytes = BytesMut::new();
        let mut more = Some(first);
        let mut ended = None;
        while let Some(answer) = more {
            if let Err(status) = answer.and_then(|answer| encode(&answer, &mut bytes)) {
                ended = Some(status);
                break;
            }
            more = if bytes.len() < BATCH_BYTES { answers.next().now_or_never().flatten() } else { None };
        }
        send_data(&mut stream, bytes.freeze()).await?;
        if let Some(status) = ended {
            return stream.send_trailers(trailers(&status));
        }
    }
}

/// The next answer; `None` when the client has gone.
fn next(
    answers: &mut BoxStream<'static, WatchResult>,
    stream: &mut SendStream<Bytes>,
    context: &mut Context<'_>,
) -> Poll<Option<WatchResult>> {
    match stream.poll_reset(context) {
        Poll::Ready(_) => Poll::Ready(None),
        Poll::Pending => answers.poll_next_unpin(context),
    }
}

fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(2);
    // Details that cannot be written as headers are left out.
    let _ = status.add_header(&mut trailers);
    trailers
}
