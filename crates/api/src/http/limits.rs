//! Limits of a connection over HTTP.

use std::time::Duration;

/// Connections of one listener. Further ones wait in the kernel's queue.
pub(crate) const CONNECTIONS_MAX: usize = 8192;

/// Time for the TLS handshake and for the first bytes of HTTP, and over HTTP/1.1 for the headers of each request.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the body of a request.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of the headers of one request.
pub(crate) const HEADERS_BYTES_MAX: usize = 16 * 1024;

/// Calls open at once on one HTTP/2 connection. An etcd client has one for each request in flight and each watch
/// stream, and jetcd has a stream for each watch; at the limit all other requests of that client wait too. So this is
/// more than the watches that [`regrow_etcd_api::api::limits::WATCHES_MAX`] allows, which refuses further ones with an error.
/// *etcd*: 2^32 - 1.
pub const STREAMS_MAX: u32 = 200_000;

/// Bytes that a client may send on one connection before the server has read them. *HTTP/2's* default is 64 KiB, and a
/// large put would have to wait for that several times.
pub(crate) const WINDOW_BYTES: u32 = 1024 * 1024;

/// Bytes of one response that wait to be sent. When they are gone, more are taken from its stream.
pub(crate) const SEND_BYTES_MAX: usize = 400 * 1024;

/// Time between pings that check whether the client is still there. *etcd* `--grpc-keepalive-interval`: 2 h. It is less
/// here, so that a failed machine does not hold watches for so long.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(60);

/// Time that a client has to answer a ping. *etcd* `--grpc-keepalive-timeout`: 20 s.
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(20);
