//! The rules that keep a slow client from holding a worker. HAProxy waits for a short body itself, and the buffer for a long one.

use super::delivery::{DETOUR, Detour};
use super::{BODY_MAX_HEADER, BUFFER, BUFFER_SOCKET, Files, HEAD_START_HEADER, milliseconds};
use regrow_model::spec::{Buffering, Route};

/// A body and a head of these sizes fit into one of HAProxy's buffers.
const SHORT_BODY_BYTES: u32 = 8 << 10;
const SHORT_HEAD_BYTES: u32 = 12 << 10;
/// The kernel takes a smaller body at once, so that no write to the service fails.
const HEAD_START_FROM_BYTES: u32 = 64 << 10;

pub(super) const HAS_SHORT_BODY: &str = "regrow_has_short_body";
const IS_CHUNKED: &str = "{ req.hdr(transfer-encoding) -m found }";
/// HTTP/2 has no header for a body of unknown length.
const IS_STREAM: &str = "!regrow_is_safe { fc_http_major 2 } !{ req.hdr(content-length) -m found }";
const MAY_HIDE_BODY: &str =
    "regrow_is_safe { fc_http_major 2 } !{ req.hdr(content-length) -m found } !{ req.hdr(upgrade) -m found }";

/// The detours through the buffer. Their conditions depend only on the head, because `ignore-persist` needs them before any rule.
pub(super) fn detours(route: &Route) -> Vec<Detour> {
    let mut conditions = match route.buffering() {
        Buffering::Off => return Vec::new(),
        Buffering::Requests => Vec::new(),
        Buffering::All => vec!["!{ req.hdr(upgrade) -m found }".to_owned()],
    };
    conditions.extend([
        format!("{{ req.hdr_val(content-length) gt {SHORT_BODY_BYTES} }}"),
        format!("{HAS_SHORT_BODY} {{ req.hdrs,length gt {SHORT_HEAD_BYTES} }}"),
        IS_CHUNKED.to_owned(),
        IS_STREAM.to_owned(),
    ]);
    conditions.into_iter().map(|condition| Detour::from_client(BUFFER, &condition)).collect()
}

/// For a request that has been admitted.
pub(super) fn render(out: &mut Files, route: &Route) {
    if route.buffering() == Buffering::Off {
        return;
    }
    put!(out, "  acl {HAS_SHORT_BODY} req.hdr_val(content-length) 1:{SHORT_BODY_BYTES}");
    put!(out, "  http-request wait-for-body time {} if {HAS_SHORT_BODY}", milliseconds(route.timeout));
    if let Some(limit) = route.max_body {
        let has_unknown_length = format!("{IS_CHUNKED} || {IS_STREAM}");
        put!(out, "  http-request set-header {BODY_MAX_HEADER} {} if {has_unknown_length}", limit.0);
        // Its head does not show whether such a request has a body, so it takes no detour.
        put!(out, "  http-request wait-for-body time {} at-least 1 if {MAY_HIDE_BODY}", milliseconds(route.timeout));
        put!(out, "  http-request return status 411 if {MAY_HIDE_BODY} {{ req.body_len gt 0 }}");
    }
    put!(out, ".if !version_atleast(3.0)");
    let is_long = format!("{{ req.hdr_val(content-length) gt {HEAD_START_FROM_BYTES} }}");
    put!(out, "  http-request set-header {HEAD_START_HEADER} yes if {is_long}");
    put!(out, ".endif");
    // If it refuses the connection, the retry goes to an instance.
    put!(out, "  server {BUFFER} unix@{BUFFER_SOCKET} id 2 weight 0 {DETOUR}");
}
