//! One HTTP/2 connection.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use h2::{
    Ping, PingPong,
    server::{Builder, Connection},
};
use http::Extensions;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinSet,
    time::{Instant, Sleep, sleep, timeout},
};

use super::{
    Call, ConnectionApi,
    limits::{
        HANDSHAKE_TIMEOUT, HEADERS_BYTES_MAX, PING_INTERVAL, PING_TIMEOUT, SEND_BYTES_MAX, STREAMS_MAX, WINDOW_BYTES,
    },
    response,
    write_buffer::WriteBuffer,
};

/// Serves a connection to its end. `extensions`: those for each of its requests.
pub(super) async fn serve<T>(io: T, api: Arc<dyn ConnectionApi>, extensions: Extensions)
where
    T: AsyncRead + AsyncWrite + Unpin + Send,
{
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADERS_BYTES_MAX as u32)
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_send_buffer_size(SEND_BYTES_MAX);
    let io = WriteBuffer::new(io);
    let handshake = builder.handshake(io.clone());
    let Ok(Ok(connection)) = timeout(HANDSHAKE_TIMEOUT, handshake).await else { return };
    drive(connection, io, api, extensions).await;
}

async fn drive<T>(
    mut connection: Connection<WriteBuffer<T>, Bytes>,
    io: WriteBuffer<T>,
    api: Arc<dyn ConnectionApi>,
    extensions: Extensions,
) where
    T: AsyncRead + AsyncWrite + Unpin + Send,
{
    let mut keepalive = Keepalive::new(connection.ping_pong());
    let mut inline = FuturesUnordered::new();
    let mut routed = JoinSet::new();
    io.hold_flushes();
    poll_fn(move |context| {
        loop {
            while inline.len() + routed.len() < STREAMS_MAX as usize {
                let Poll::Ready(accepted) = connection.poll_accept(context) else { break };
                // An error is the end of the connection: `h2` has told the client, or the client is gone.
                let Some(Ok((request, respond))) = accepted else { return Poll::Ready(()) };
                match api.answer_inline(Call { request, respond }) {
                    Ok(answer) => inline.push(answer),
                    Err(call) => {
                        let Call { mut request, respond } = *call;
                        let routes = api.routes(request.headers());
                        request.extensions_mut().extend(extensions.clone());
                        routed.spawn(response::answer(routes, request, respond));
                    }
                }
            }
            // A client may cancel calls whose work goes on here. At the limit it gets no further ones until some have
            // ended.
            if inline.len() + routed.len() >= STREAMS_MAX as usize && connection.poll_closed(context).is_ready() {
                return Poll::Ready(());
            }
            let mut done = false;
            while let Poll::Ready(Some(())) = inline.poll_next_unpin(context) {
                done = true;
            }
            while let Poll::Ready(Some(_)) = routed.poll_join_next(context) {
                done = true;
            }
            if keepalive.poll(context).is_ready() {
                return Poll::Ready(());
            }
            // Responses that have just ended are in the connection's queue: it is polled once more, to send all in one
            // write.
            if !done {
                if io.grows() {
                    // An event wakes its watchers one after the other: other tasks run first, then this one looks
                    // again.
                    context.waker().wake_by_ref();
                } else {
                    // The next read or write of the connection finds the error.
                    let _ = io.poll_send(context);
                }
                return Poll::Pending;
            }
        }
    })
    .await;
}

/// Pings the client, to find out whether it is still there.
struct Keepalive {
    pings: Option<PingPong>,
    next: Pin<Box<Sleep>>,
    is_waiting: bool,
}

impl Keepalive {
    fn new(pings: Option<PingPong>) -> Self {
        Self { pings, next: Box::pin(sleep(PING_INTERVAL)), is_waiting: false }
    }

    /// Ready when the client has not answered in time.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(pings) = &mut self.pings else { return Poll::Pending };
        loop {
            if self.is_waiting && pings.poll_pong(context).is_ready() {
                self.is_waiting = false;
                self.next.as_mut().reset(Instant::now() + PING_INTERVAL);
            }
            if self.next.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
            if self.is_waiting || pings.send_ping(Ping::opaque()).is_err() {
                return Poll::Ready(());
            }
            self.is_waiting = true;
            self.next.as_mut().reset(Instant::now() + PING_TIMEOUT);
        }
    }
}
