//! Verifies that the sender of a webhook knows a secret. All comparisons take constant time.

use regrow_text::Secret;
use ring::hmac;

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
