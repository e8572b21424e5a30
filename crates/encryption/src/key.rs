//! Keys, and what is sealed with them: a random nonce of 12 bytes, the ciphertext, and a tag of 16 bytes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use regrow_sys::random::fill_random;
use regrow_text::Secret;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Bytes that sealing adds.
pub(crate) const OVERHEAD: usize = NONCE_LEN + MAX_TAG_LEN;

const WRAPPING: &str = "data key";

/// A key of 256 bits. `Debug` shows only its id.
#[derive(Clone, PartialEq, Eq)]
pub struct Key([u8; 32]);

/// A data key, sealed with a master key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// The id of the master key.
    pub master: String,
    /// The sealed key in base64.
    pub sealed: String,
}

/// A key for one purpose, ready for use.
pub(crate) struct Cipher(LessSafeKey);

impl Key {
    /// A random key.
    pub fn generate() -> Key {
        let mut key = [0; 32];
        fill_random(&mut key);
        Key(key)
    }

    /// Reads 32 bytes in base64 or as hexadecimal digits, as `openssl rand` prints them.
    pub fn parse(text: &str) -> Option<Key> {
        let bytes = match text.len() {
            64 => {
                (0..32).map(|at| u8::from_str_radix(text.get(2 * at..2 * at + 2)?, 16).ok()).collect::<Option<_>>()?
            }
            _ => STANDARD.decode(text).ok()?,
        };
        bytes.try_into().ok().map(Key)
    }

    /// As 64 hexadecimal digits.
    pub fn to_text(&self) -> Secret {
        Secret::new(hex::encode(self.0))
    }

    /// A name of 12 digits, which says nothing about the key.
    pub fn id(&self) -> String {
        hex::encode(&self.derive("id", &[]).as_ref()[..6])
    }

    /// Seals bytes, and returns them in base64. They open only for the same `purpose`.
    pub fn seal(&self, purpose: &str, plain: &[u8]) -> String {
        let (mut nonce, mut sealed) = ([0; NONCE_LEN], Vec::new());
        fill_random(&mut nonce);
        self.cipher("value", purpose.as_bytes()).seal(nonce, &[], plain, &mut sealed);
        STANDARD.encode(sealed)
    }

    /// `None`: it was sealed with another key or for another purpose, or it was changed.
    pub fn open(&self, purpose: &str, sealed: &str) -> Option<Vec<u8>> {
        self.cipher("value", purpose.as_bytes()).open(&[], &mut STANDARD.decode(sealed).ok()?).map(<[u8]>::to_vec)
    }

    /// Seals a data key with this master key.
    pub fn wrap(&self, data_key: &Key) -> WrappedKey {
        WrappedKey { master: self.id(), sealed: self.seal(WRAPPING, &data_key.0) }
    }

    pub(crate) fn unwrap_key(&self, wrapped: &WrappedKey) -> Option<Key> {
        self.open(WRAPPING, &wrapped.sealed)?.try_into().ok().map(Key)
    }

    /// Each file and each secret has its own cipher, so none comes near the 2^32 random nonces that GCM allows.
    pub(crate) fn cipher(&self, label: &str, salt: &[u8]) -> Cipher {
        let key = UnboundKey::new(&AES_256_GCM, self.derive(label, salt).as_ref()).expect("SHA-256 has 32 bytes");
        Cipher(LessSafeKey::new(key))
    }

    /// HKDF-Expand for one block. Source: RFC 5869, section 2.3.
    fn derive(&self, label: &str, salt: &[u8]) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), &[label.as_bytes(), &[0], salt, &[1]].concat())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({})", self.id())
    }
}

impl Cipher {
    /// Appends the sealed bytes to `out`. `nonce` must be random.
    pub(crate) fn seal(&self, nonce: [u8; NONCE_LEN], context: &[u8], plain: &[u8], out: &mut Vec<u8>) {
        out.extend_from_slice(&nonce);
        let start = out.len();
        out.extend_from_slice(plain);
        let tag = self.0.seal_in_place_separate_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(context),
            &mut out[start..],
        );
        out.extend_from_slice(tag.expect("it has less than 64 GiB").as_ref());
    }

    pub(crate) fn open<'a>(&self, context: &[u8], sealed: &'a mut [u8]) -> Option<&'a [u8]> {
        let (nonce, rest) = sealed.split_first_chunk_mut()?;
        Some(self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(context), rest).ok()?)
    }
}
