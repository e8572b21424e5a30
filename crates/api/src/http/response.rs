//! Sends a response of the routes over HTTP/2.

use std::{
    future::poll_fn,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
    time::Duration,
};

use axum::{Router, response::Response};
use bytes::Bytes;
use h2::{Reason, RecvStream, SendStream, server::SendResponse};
use http::{Request, header};
use http_body::{Body, Frame};
use tokio::sync::oneshot;
use tonic::codegen::Service;

/// Headers about a connection, which HTTP/2 forbids. Source: RFC 9113 section 8.2.2.
const CONNECTION_HEADERS: [header::HeaderName; 4] =
    [header::CONNECTION, header::TRANSFER_ENCODING, header::UPGRADE, header::TE];

/// Longest wait for a body that nobody needs.
const DISCARD_MAX: Duration = Duration::from_secs(2);

/// Has the routes answer a request, until the client cancels it.
pub(super) async fn answer(mut router: Router, request: Request<RecvStream>, mut respond: SendResponse<Bytes>) {
    // Calls of gRPC have no length, and their clients take an early response.
    let (unread, mut returned) = oneshot::channel();
    let unread = request.headers().contains_key(header::CONTENT_LENGTH).then_some(unread);
    let mut response = pin!(router.call(request.map(|stream| RequestBody { stream: Some(stream), unread })));
    let answered = poll_fn(|context| match respond.poll_reset(context) {
        Poll::Ready(_) => Poll::Ready(None),
        Poll::Pending => response.as_mut().poll(context).map(Some),
    });
    let Some(Ok(response)) = answered.await else { return };
    if let Ok(unread) = returned.try_recv() {
        let _ = tokio::time::timeout(DISCARD_MAX, discard(unread)).await;
    }
    // A client that is gone needs no response.
    let _ = send(response, respond).await;
}

/// Reads the rest of a request that was refused. Otherwise its stream is reset, and curl 7 drops the response.
async fn discard(mut unread: RecvStream) {
    while let Some(Ok(data)) = unread.data().await {
        let _ = unread.flow_control().release_capacity(data.len());
    }
}

async fn send(response: Response, mut respond: SendResponse<Bytes>) -> Result<(), h2::Error> {
    let (mut parts, body) = response.into_parts();
    CONNECTION_HEADERS.iter().for_each(|name| drop(parts.headers.remove(name)));
    let mut body = pin!(body);
    let is_over = body.is_end_stream();
    let mut stream = respond.send_response(http::Response::from_parts(parts, ()), is_over)?;
    if is_over {
        return Ok(());
    }
    loop {
        let frame = poll_fn(|context| match stream.poll_reset(context) {
            Poll::Ready(_) => Poll::Ready(Some(Err(None))),
            Poll::Pending => body.as_mut().poll_frame(context).map(|frame| frame.map(|frame| frame.map_err(Some))),
        });
        match frame.await {
            Some(Ok(frame)) => match frame.into_data() {
                Ok(data) => send_data(&mut stream, data).await?,
                Err(frame) => {
                    if let Ok(trailers) = frame.into_trailers() {
                        return stream.send_trailers(trailers);
                    }
                }
            },
            Some(Err(None)) => return Ok(()),
            Some(Err(Some(_))) => {
                stream.send_reset(Reason::INTERNAL_ERROR);
                return Ok(());
            }
            None => return stream.send_data(Bytes::new(), true),
        }
    }
}

/// Sends bytes as fast as the client's flow control window allows.
pub async fn send_data(stream: &mut SendStream<Bytes>, mut data: Bytes) -> Result<(), h2::Error> {
    while !data.is_empty() {
        stream.reserve_capacity(data.len());
        while stream.capacity() == 0 {
            match poll_fn(|context| stream.poll_capacity(context)).await {
                Some(room) => drop(room?),
                None => return Err(Reason::CANCEL.into()),
            }
        }
        let piece = data.split_to(stream.capacity().min(data.len()));
        stream.send_data(piece, false)?;
    }
    Ok(())
}

/// The body of a request.
struct RequestBody {
    /// `None` only while it is dropped.
    stream: Option<RecvStream>,
    /// Gets the stream then.
    unread: Option<oneshot::Sender<RecvStream>>,
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if let Some((unread, stream)) = self.unread.take().zip(self.stream.take()) {
            let _ = unread.send(stream);
        }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(stream) = &mut self.stream else { return Poll::Ready(None) };
        match ready!(stream.poll_data(context)) {
            Some(Ok(data)) => {
                // Frees the flow control window: the client may send as much again.
                let _ = stream.flow_control().release_capacity(data.len());
                Poll::Ready(Some(Ok(Frame::data(data))))
            }
            // The client cancelled the request.
            Some(Err(error)) if matches!(error.reason(), Some(Reason::NO_ERROR | Reason::CANCEL)) => Poll::Ready(None),
            Some(Err(error)) => Poll::Ready(Some(Err(error))),
            None => match ready!(stream.poll_trailers(context)) {
                Ok(trailers) => Poll::Ready(trailers.map(|trailers| Ok(Frame::trailers(trailers)))),
                Err(error) => Poll::Ready(Some(Err(error))),
            },
        }
    }

    fn is_end_stream(&self) -> bool {
        self.stream.as_ref().is_none_or(RecvStream::is_end_stream)
    }
}
