//! The signatures of forges. A body passes through them in pieces, so a stranger cannot fill the memory with one.

use axum::http::HeaderMap;
use regrow_api::signature::{StandardWebhookSignature, is_secret};
use regrow_text::Secret;
use ring::hmac;

/// The headers with an HMAC-SHA256 in hexadecimal.
const HEADERS: [&str; 4] = ["x-hub-signature-256", "x-gitea-signature", "x-forgejo-signature", "x-gogs-signature"];
const FORM_FIELD: &[u8] = b"payload=";

/// Verifies one request.
pub(super) struct Verifier<'a> {
    secret: Option<&'a Secret>,
    headers: &'a HeaderMap,
    /// GitHub signs the body, and so do the others if it is JSON.
    of_body: hmac::Context,
    /// Gitea and Forgejo sign the JSON before they put it into a form.
    of_form: Option<(hmac::Context, FormValue)>,
    /// GitLab's signing tokens follow Standard Webhooks.
    standard: Option<StandardWebhookSignature>,
}

/// Decodes the value of [`FORM_FIELD`].
#[derive(Default)]
struct FormValue {
    skipped: usize,
    /// An escape that goes on in the next piece.
    unfinished: Vec<u8>,
}

impl<'a> Verifier<'a> {
    /// Without a secret nothing is valid, and that takes as long.
    pub(super) fn new(secret: Option<&'a Secret>, headers: &'a HeaderMap) -> Verifier<'a> {
        let key = secret.map_or("", Secret::expose);
        let start = |key: &[u8]| hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
        let standard =
            StandardWebhookSignature::new(key, text(headers, "webhook-id"), text(headers, "webhook-timestamp"))
                .filter(|_| headers.contains_key("webhook-signature"));
        let of_form = (!regrow_api::mount::is_json(headers)).then(|| (start(key.as_bytes()), FormValue::default()));
        Verifier {
            secret: secret.filter(|secret| !secret.is_empty()),
            headers,
            of_body: start(key.as_bytes()),
            of_form,
            standard,
        }
    }

    pub(super) fn update(&mut self, piece: &[u8]) {
        self.of_body.update(piece);
        self.standard.iter_mut().for_each(|context| context.update(piece));
        self.of_form.iter_mut().for_each(|(context, value)| context.update(&value.decode(piece)));
    }

    /// Whether one of the request's signatures is right. GitLab may send the secret itself instead.
    pub(super) fn finish(self) -> bool {
        let header = |name| text(self.headers, name);
        let in_hex = HEADERS.map(|name| header(name).trim_start_matches("sha256=").to_ascii_lowercase());
        let mut contexts = [self.of_body].into_iter().chain(self.of_form.map(|(context, _)| context));
        let is_signed = contexts
            .any(|context| is_among(hex::encode(context.sign()), in_hex.iter().map(String::as_str)))
            || self
                .standard
                .is_some_and(|standard| is_among(standard.finish(), header("webhook-signature").split(' ')));
        let token = self.headers.get("x-gitlab-token");
        is_signed && self.secret.is_some() || token.is_some_and(|token| is_secret(self.secret, token.as_bytes()))
    }
}

impl FormValue {
    fn decode(&mut self, piece: &[u8]) -> Vec<u8> {
        let (name, value) = piece.split_at(piece.len().min(FORM_FIELD.len() - self.skipped));
        self.skipped += name.len();
        let mut bytes = std::mem::take(&mut self.unfinished);
        bytes.extend(value.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }));
        let unfinished = bytes.iter().rev().take(2).position(|byte| *byte == b'%').map_or(0, |digits| digits + 1);
        self.unfinished = bytes.split_off(bytes.len() - unfinished);
        percent_encoding::percent_decode(&bytes).collect()
    }
}

/// Compares in constant time.
fn is_among<'a>(right: String, mut sent: impl Iterator<Item = &'a str>) -> bool {
    let right = Secret::new(right);
    sent.any(|one| is_secret(Some(&right), one.as_bytes()))
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_STANDARD, Engine};

    fn is_valid(secret: Option<&str>, headers: &[(&str, &str)], body: &str) -> bool {
        let headers = headers
            .iter()
            .map(|(name, value)| (name.parse().expect("a name"), value.parse().expect("a value")))
            .collect();
        let secret = secret.map(Secret::new);
        let mut verifier = Verifier::new(secret.as_ref(), &headers);
        body.as_bytes().chunks(1).for_each(|piece| verifier.update(piece));
        verifier.finish()
    }

    fn sign(key: &str, message: &str) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), message.as_bytes())
    }

    #[test]
    fn each_form_needs_the_secret_and_the_whole_body() {
        let secret = "whsec_a2V5";
        let json = r#"{"a": "+"}"#;
        let form = "payload=%7B%22a%22%3A+%22%2B%22%7D";
        for (name, value, body) in [
            ("x-hub-signature-256", format!("sha256={}", hex::encode(sign(secret, form))), form),
            ("x-gitea-signature", hex::encode(sign(secret, json)), form),
            ("x-forgejo-signature", hex::encode(sign(secret, json)), json),
            (
                "webhook-signature",
                format!("v1,old v1,{}", BASE64_STANDARD.encode(sign("key", &format!("7.9.{json}")))),
                json,
            ),
        ] {
            let headers = [(name, value.as_str()), ("webhook-id", "7"), ("webhook-timestamp", "9")];
            assert!(is_valid(Some(secret), &headers, body), "{name}");
            assert!(!is_valid(Some("other"), &headers, body) && !is_valid(Some(secret), &headers, &format!("{body}x")));
        }
        for none in [None, Some("")] {
            assert!(!is_valid(
                none,
                &[("x-gitea-signature", &hex::encode(sign("", json))), ("x-gitlab-token", "")],
                json
            ));
        }
    }
}
