//! Source: Slack, "Verifying requests from Slack".

use axum::http::HeaderMap;
use regrow_api::signature::is_hmac;
use regrow_model::Time;
use regrow_text::Secret;

/// How far the signed time may be from this node's.
const AGE_SECONDS_MAX: u64 = 300;

/// Whether Slack has signed this body recently. Signatures are compared in constant time.
pub(super) fn is_valid(secret: &Secret, headers: &HeaderMap, body: &[u8], now: Time) -> bool {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let timestamp = header("x-slack-request-timestamp");
    let is_recent = timestamp.parse().is_ok_and(|seconds: u64| seconds.abs_diff(now.0 / 1_000) <= AGE_SECONDS_MAX);
    let signature = header("x-slack-signature").strip_prefix("v0=").unwrap_or_default();
    is_recent && is_hmac(Some(secret), &[b"v0:", timestamp.as_bytes(), b":", body].concat(), signature.as_bytes())
}
