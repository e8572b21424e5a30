//! Limits of the etcd API.

use std::time::Duration;

/// Bytes of one message from a client. Above the store's 1.5 MiB, so that a request a little too large gets etcd's own
/// answer, and low enough to be no burden.
pub const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Seconds that a lease is granted for at least; a shorter time is raised to it. *etcd* with its default election
/// timeout: 2.
pub const GRANT_SECONDS_MIN: i64 = 2;

/// Watches on one stream.
pub const STREAM_WATCHES_MAX: usize = 10_000;

/// Watches on all streams of all connections.
pub const WATCHES_MAX: usize = 100_000;

// Else a client that opens a stream for each watch could make no other call at the limit.
const _: () = assert!(WATCHES_MAX < regrow_api::http::limits::STREAMS_MAX as usize);

/// Bytes of events in one message, above which it is split: between two revisions, and within one if the client asked
/// for fragments. *etcd* splits at its largest request: 1.5 MiB.
pub const EVENTS_BYTES_MAX: usize = regrow_store::limits::REQUEST_BYTES_MAX;

/// Bytes of responses that the client of one connection has not read yet. Responses about many keys and responses about
/// single keys count apart. Further calls of that kind wait.
pub const CONNECTION_RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The same on all connections together. At the limit calls about many keys are refused. A connection without unread
/// responses may still make calls about single keys.
pub const RESPONSE_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// Comparisons and operations of one transaction and of those nested in it. A larger one is refused before it is
/// decoded. Clients stay far below: [`regrow_store::limits::TXN_OPS_MAX`] refuses theirs earlier.
pub const TXN_PARTS_MAX: usize = 16 * 1024;

/// Parts of a snapshot that wait for the client.
pub const SNAPSHOT_PARTS_MAX: usize = 4;

/// Longest time that a client may take to read the next part of a snapshot. Then the snapshot ends, because it keeps
/// old revisions from being compacted.
pub const SNAPSHOT_STALL: Duration = Duration::from_secs(60);

/// Segments of a node's path in etcd 2's API. Each takes two comparisons in one transaction of the store.
pub const V2_DEPTH_MAX: usize = 60;

/// Bytes of a form: the largest value with each byte written as three.
pub const V2_FORM_BYTES_MAX: usize = 3 * regrow_store::limits::REQUEST_BYTES_MAX + 64 * 1024;

/// Nodes in one response, or keys that get another lease together with their directory.
pub const V2_NODES_MAX: usize = 100_000;

/// Bytes of names and values in one response.
pub const V2_ANSWER_BYTES_MAX: usize = 32 * 1024 * 1024;

/// KiB of responses of etcd 2's API that clients have not read yet, all together. Further requests are refused.
pub const V2_ANSWERS_KIB_MAX: u32 = 256 * 1024;

/// Directories read at once; others wait.
pub const V2_LISTINGS_MAX: usize = 8;

/// Writes at once; others wait. A write goes on when its client is gone.
pub const V2_WRITES_MAX: usize = 1024;

/// Tries of a write while other writes change what it depends on. Each time one of those has succeeded.
pub const V2_TRIES_MAX: usize = 64;

/// Events whose action is remembered. Older ones are reported as `set`, `delete` or `expire`. *etcd* keeps 1,000
/// events.
pub const V2_EVENTS_MAX: usize = 1000;

/// Bytes of values in the remembered events.
pub const V2_EVENTS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// KiB of JSON requests and responses in progress, all together. Further calls are refused.
pub const GATEWAY_KIB_MAX: u32 = 256 * 1024;

/// How long a client may take to send the JSON of one call.
pub const GATEWAY_BODY_TIMEOUT: Duration = Duration::from_secs(60);

/// Bytes of one JSON object in a stream of requests: of a watch, or of a lease's keep-alive.
pub const GATEWAY_OBJECT_BYTES_MAX: usize = 64 * 1024;
