//! Connections that speak HTTP/1.1, HTTP/2 or gRPC, all on the same port.
//!
//! **Flow.** [`serve_each`] accepts connections and runs a task for each. The first bytes tell whether a client speaks
//! HTTP/2 ([`rewind`]). Requests go to the [`ConnectionApi`] of the connection: most to its routes, each in a task of
//! its own ([`response`]); short calls that come in great numbers are answered within the connection's task
//! ([`http2`]). Responses collect in a buffer and leave in one write ([`write_buffer`]).
//!
//! **Why not tonic's server.** It makes a task, a dozen boxes and two copies of the routes for each call, and wakes a
//! task for each response. Here the responses to calls that arrive together, such as those of one sync to disk, wake
//! one task and leave in one write. A put cost the server 22 µs of processor time before and 13 µs since.
//!
//! **Guarantees.** [`limits`] bounds what a client can occupy: connections, the time for the handshake, calls on a
//! connection, bytes of headers, and bytes that wait to be read or sent. A ping finds connections whose client is gone.

mod authority;
mod forward;
pub mod grpc;
mod http2;
pub mod limits;
mod raw_query;
pub mod response;
mod rewind;
mod write_buffer;

use std::{sync::Arc, time::Duration};

use axum::Router;
use bytes::Bytes;
use h2::{RecvStream, server::SendResponse};
use http::{Extensions, HeaderMap, Request};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{sleep, timeout},
};
use tonic::codegen::Service;

use crate::BoxFuture;
use crate::access::{NEEDS_TLS, Origin, Peer};
use crate::listener::{Connection, Incoming, Listener, while_valid};
use authority::RepairAuthority;
use limits::{CONNECTIONS_MAX, HANDSHAKE_TIMEOUT, HEADERS_BYTES_MAX};
use raw_query::EncodeQuery;
use rewind::Rewind;

/// The handler for the requests of one connection.
pub trait ConnectionApi: Send + Sync {
    /// The routes for a request with these headers.
    fn routes(&self, headers: &HeaderMap) -> Router;

    /// Answers a call over HTTP/2 within the task of its connection, which costs less than a task of its own. The error
    /// gives back a call that the routes are to answer; by default that is every call.
    fn answer_inline(&self, call: Call) -> Result<BoxFuture<'static, ()>, Box<Call>> {
        Err(Box::new(call))
    }
}

/// A request over HTTP/2, and the way to send its response.
pub struct Call {
    /// The request.
    pub request: Request<RecvStream>,
    /// Sends its response.
    pub respond: SendResponse<Bytes>,
}

/// Makes the API of a connection. The extensions say where it comes from; see [`crate::access::Peer`].
pub type MakeApi = Arc<dyn Fn(&Extensions) -> Arc<dyn ConnectionApi> + Send + Sync>;

impl ConnectionApi for Router {
    fn routes(&self, _: &HeaderMap) -> Router {
        self.clone()
    }
}

/// Marks the requests of registered checks, and those that a worker passes on. An agent sends them for another user, so they do
/// not have its rights.
pub const UNPRIVILEGED: &str = "x-regrow-check";

/// The pause after an error of `accept`, as when there are too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves the same routes to all connections of a listener, until the future is dropped.
pub async fn serve(listener: impl Into<Listener>, routes: Router) {
    let api: Arc<dyn ConnectionApi> = Arc::new(routes);
    serve_each(listener.into(), Arc::new(move |_| api.clone())).await;
}

/// Serves the connections of a listener until the future is dropped, which closes them. Each connection gets an API of
/// its own.
pub async fn serve_each(listener: Listener, make_api: MakeApi) {
    let room = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        let accepted = async {
            // The semaphore is never closed.
            let permit = room.clone().acquire_owned().await;
            (listener.next().await, permit)
        };
        let (accepted, permit) = tokio::select! {
            accepted = accepted => accepted,
            Some(_) = connections.join_next() => continue,
        };
        match accepted {
            Ok(incoming) => {
                let (make_api, plain_paths) = (make_api.clone(), listener.plain_paths.clone());
                connections.spawn(async move {
                    serve_connection(incoming, make_api, plain_paths).await;
                    drop(permit);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve_connection(mut incoming: Incoming, make_api: MakeApi, plain_paths: Option<Arc<[&'static str]>>) {
    let handshake = async {
        if plain_paths.is_some() {
            incoming.allow_plain_loopback().await?;
        }
        let Connection { stream, extensions, session } = incoming.handshake().await?;
        let (is_http2, io) = Rewind::read(RepairAuthority::new(stream)).await?;
        std::io::Result::Ok((is_http2, io, extensions, session))
    };
    let Ok(Ok((is_http2, io, extensions, session))) = timeout(HANDSHAKE_TIMEOUT, handshake).await else { return };
    let (api, only_paths) = (make_api(&extensions), plain_paths.filter(|_| session.is_none()));
    if is_http2 && only_paths.is_none() {
        while_valid(session, http2::serve(io, api, extensions)).await;
        return;
    }
    let service = hyper::service::service_fn(move |mut request: Request<hyper::body::Incoming>| {
        if only_paths.as_ref().is_some_and(|all| !all.iter().any(|it| crate::mount::is_below(it, request.uri().path())))
        {
            return Router::new().fallback((http::StatusCode::BAD_REQUEST, NEEDS_TLS)).call(request);
        }
        request.extensions_mut().extend(extensions.clone());
        if request.headers().contains_key(UNPRIVILEGED)
            && let Some(Peer { origin: Origin::Tcp { user, .. }, .. }) = request.extensions_mut().get_mut()
        {
            *user = None;
            return make_api(request.extensions()).routes(request.headers()).call(request);
        }
        api.routes(request.headers()).call(request)
    });
    let mut server = hyper::server::conn::http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HANDSHAKE_TIMEOUT).max_buf_size(HEADERS_BYTES_MAX);
    // Only the client cares how the connection ended, and it knows.
    let serving = async { drop(server.serve_connection(TokioIo::new(EncodeQuery::new(io)), service).await) };
    while_valid(session, serving).await;
}
