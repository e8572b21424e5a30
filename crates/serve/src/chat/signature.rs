//! Source: Slack, "Verifying requests from Slack".

use axum::http::HeaderMap;
use regrow_model::Time;
use regrow_model::access::Seal;
use regrow_text::Secret;
use ring::hmac;

/// How far the signed time may be from this node's.
const AGE_SECONDS_MAX: u64 = 300;

/// Whether Slack has signed this body recently. Signatures are compared in constant time.
pub(super) fn is_valid(secret: &Secret, headers: &HeaderMap, body: &[u8], now: Time) -> bool {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let timestamp = header("x-slack-request-timestamp");
    let is_recent = timestamp.parse().is_ok_and(|seconds: u64| seconds.abs_diff(now.0 / 1_000) <= AGE_SECONDS_MAX);
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes());
    let tag = hmac::sign(&key, &[b"v0:", timestamp.as_bytes(), b":", body].concat());
    let digits: String = tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    !secret.is_empty() && is_recent && Seal::of(&format!("v0={digits}")).is(&Seal::of(header("x-slack-signature")))
}
