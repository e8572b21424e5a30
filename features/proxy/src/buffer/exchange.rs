//! One request and its response.

use super::queue::{Disk, Queue};
use super::read_ahead::{self, Arrival, Body, BodyError};
use crate::decide::config::{BODY_MAX_HEADER, HEAD_START_HEADER};
use bytes::Bytes;
use futures_util::StreamExt;
use http::header::{CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, EXPECT, TRAILER, TRANSFER_ENCODING, UPGRADE};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, BodyStream, Full, Limited, StreamBody};
use hyper::body::{Body as _, Incoming};
use hyper_util::rt::TokioIo;
use regrow_client::exit::say;
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// HAProxy passes 500, and adds a few.
const HEADERS_MAX: usize = 520;
/// Twice the largest head that HAProxy passes. A connection needs about this much memory.
const READ_BYTES_MAX: usize = 64 << 10;
/// The part of a PROXY header that ends with the length of the rest. Source: the PROXY protocol, version 2, section 2.2.
const PROXY_PREFIX_BYTES: usize = 16;
/// The service's time to refuse a body before it is sent. Before 3.0, HAProxy drops a response if it then cannot write.
const HEAD_START: Duration = Duration::from_millis(50);

pub(super) struct Shared {
    /// The socket of the frontend to which requests return.
    pub(super) haproxy: PathBuf,
    pub(super) disk: Arc<Disk>,
}

/// Serves a connection from HAProxy. Its errors are HAProxy's to log.
pub(super) async fn serve(mut connection: UnixStream, shared: Arc<Shared>) {
    let Ok(proxy_header) = read_proxy_header(&mut connection).await else { return };
    let service = hyper::service::service_fn(|request| async {
        let response = respond(request, &proxy_header, &shared).await;
        Ok::<_, Infallible>(response.unwrap_or_else(|_| refusal(StatusCode::BAD_GATEWAY)))
    });
    let mut server = hyper::server::conn::http1::Builder::new();
    server.auto_date_header(false).max_headers(HEADERS_MAX).max_buf_size(READ_BYTES_MAX);
    let _ = server.serve_connection(TokioIo::new(connection), service).await;
}

async fn read_proxy_header(connection: &mut UnixStream) -> io::Result<Vec<u8>> {
    let mut header = vec![0; PROXY_PREFIX_BYTES];
    connection.read_exact(&mut header).await?;
    let rest = u16::from_be_bytes([header[PROXY_PREFIX_BYTES - 2], header[PROXY_PREFIX_BYTES - 1]]);
    header.resize(PROXY_PREFIX_BYTES + usize::from(rest), 0);
    connection.read_exact(&mut header[PROXY_PREFIX_BYTES..]).await?;
    Ok(header)
}

async fn respond(
    request: Request<Incoming>,
    proxy_header: &[u8],
    shared: &Shared,
) -> Result<Response<Body>, BodyError> {
    let (mut head, incoming) = request.into_parts();
    let limit = take_number(&mut head.headers, BODY_MAX_HEADER).unwrap_or(usize::MAX);
    let needs_head_start = head.headers.remove(HEAD_START_HEADER).is_some();
    let has_body = !incoming.is_end_stream();
    let mut body = Limited::new(incoming, limit).boxed();
    if has_body {
        let arrival;
        (body, arrival) = read_ahead::start(body, Queue::new(shared.disk.clone()));
        match arrival.await? {
            Arrival::Whole(bytes) => set_length(&mut head.headers, bytes),
            Arrival::Partial => say("streaming a request: it is too large, or the buffer is short of disk space"),
            Arrival::TooLarge => return Ok(refusal(StatusCode::PAYLOAD_TOO_LARGE)),
            Arrival::Broken => return Ok(refusal(StatusCode::BAD_REQUEST)),
        }
        if needs_head_start {
            body = delayed(body);
        }
    }
    for name in [EXPECT, UPGRADE, CONNECTION] {
        head.headers.remove(name);
    }
    let response = send(Request::from_parts(head, body), proxy_header, shared).await?;
    Ok(response.map(|incoming| {
        let is_empty = incoming.is_end_stream();
        let body = incoming.map_err(BodyError::from).boxed();
        if is_empty { body } else { read_ahead::start(body, Queue::new(shared.disk.clone())).0 }
    }))
}

async fn send(request: Request<Body>, proxy_header: &[u8], shared: &Shared) -> Result<Response<Incoming>, BodyError> {
    let mut connection = UnixStream::connect(&shared.haproxy).await?;
    connection.write_all(proxy_header).await?;
    let mut client = hyper::client::conn::http1::Builder::new();
    client.max_headers(HEADERS_MAX).max_buf_size(READ_BYTES_MAX);
    let (mut sender, driver) = client.handshake(TokioIo::new(connection)).await?;
    tokio::spawn(driver);
    Ok(sender.send_request(request).await?)
}

/// Many WSGI servers read no body without a length.
fn set_length(headers: &mut HeaderMap, bytes: u64) {
    headers.remove(TRANSFER_ENCODING);
    headers.remove(TRAILER);
    headers.insert(CONTENT_LENGTH, bytes.into());
}

fn take_number(headers: &mut HeaderMap, name: &str) -> Option<usize> {
    headers.remove(name)?.to_str().ok()?.parse().ok()
}

fn delayed(body: Body) -> Body {
    let later = futures_util::stream::once(tokio::time::sleep(HEAD_START));
    let nothing = later.filter_map(|()| std::future::ready(None));
    BodyExt::boxed(StreamBody::new(nothing.chain(BodyStream::new(body))))
}

fn refusal(status: StatusCode) -> Response<Body> {
    let text = Full::new(Bytes::from(format!("{status}\n")));
    let mut response = Response::new(text.map_err(BodyError::from).boxed());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    response
}
