//! Signatures, by which the sender of a webhook shows that it knows a secret. All comparisons take constant time.

use base64::prelude::{BASE64_STANDARD, Engine};
use regrow_text::Secret;
use ring::hmac;

/// Computes the header `webhook-signature`. Source: Standard Webhooks 1.0.0.
pub struct StandardWebhookSignature(hmac::Context);

impl StandardWebhookSignature {
    /// `None`: the secret begins with `whsec_`, and no key in base64 follows.
    pub fn new(secret: &str, id: &str, timestamp: &str) -> Option<StandardWebhookSignature> {
        let key = match secret.strip_prefix("whsec_") {
            Some(key) => BASE64_STANDARD.decode(key).ok().filter(|key| !key.is_empty())?,
            None => secret.into(),
        };
        let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, &key));
        context.update(format!("{id}.{timestamp}.").as_bytes());
        Some(StandardWebhookSignature(context))
    }

    /// Adds a piece of the body.
    pub fn update(&mut self, piece: &[u8]) {
        self.0.update(piece);
    }

    /// The value of the header.
    pub fn finish(self) -> String {
        format!("v1,{}", BASE64_STANDARD.encode(self.0.sign()))
    }
}

/// Whether `hex` is the HMAC-SHA256 of `message`. Without a secret it never is, and that takes as long.
pub fn is_hmac(secret: Option<&Secret>, message: &[u8], hex: &[u8]) -> bool {
    let digit = |digit: &u8| char::from(*digit).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
    let tag: Option<Vec<u8>> = hex.chunks(2).map(|pair| Some(16 * digit(&pair[0])? + digit(pair.get(1)?)?)).collect();
    let secret = bytes(secret);
    let is_right = hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, secret), message, &tag.unwrap_or_default()).is_ok();
    is_right && !secret.is_empty()
}

/// Whether `sent` is the secret itself.
pub fn is_secret(secret: Option<&Secret>, sent: &[u8]) -> bool {
    let secret = bytes(secret);
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
    hmac::verify(&key, sent, hmac::sign(&key, secret).as_ref()).is_ok() && !secret.is_empty()
}

fn bytes(secret: Option<&Secret>) -> &[u8] {
    secret.map_or(&[], |secret| secret.expose().as_bytes())
}
