//! Secrets for cookies, forms and addresses.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use regrow_text::Secret;

/// 256 random bits as text.
pub(crate) fn random() -> Secret {
    Secret::new(BASE64_URL_SAFE_NO_PAD.encode(regrow_sys::random::random_bytes::<32>()))
}
