//! MySQL's authentication plugins: how a client proves that it knows the password.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256, digest};

/// Bytes of the server's challenge, without the zero byte that follows it.
const NONCE_BYTES: usize = 20;
const ED25519_SIGNATURE_BYTES: usize = 64;

const NATIVE: &str = "mysql_native_password";
const CACHING_SHA2: &str = "caching_sha2_password";

#[derive(PartialEq, Eq)]
pub(super) enum Plugin {
    Native,
    CachingSha2,
    Unsupported(String),
}

impl Plugin {
    pub(super) fn named(name: &[u8]) -> Plugin {
        match &*String::from_utf8_lossy(name) {
            NATIVE => Plugin::Native,
            CACHING_SHA2 => Plugin::CachingSha2,
            other => Plugin::Unsupported(other.to_owned()),
        }
    }

    pub(super) fn name(&self) -> &str {
        match self {
            Plugin::Native => NATIVE,
            Plugin::CachingSha2 => CACHING_SHA2,
            Plugin::Unsupported(name) => name,
        }
    }

    /// The answer to a challenge. For an unsupported plugin it is a wrong answer that completes the handshake.
    pub(super) fn answer(&self, password: &[u8], challenge: &[u8]) -> Vec<u8> {
        let nonce = challenge.get(..NONCE_BYTES).unwrap_or(challenge);
        match self {
            Plugin::Native | Plugin::CachingSha2 if password.is_empty() => Vec::new(),
            Plugin::Native => {
                let hash = digest(&SHA1, password);
                let stored = digest(&SHA1, hash.as_ref());
                xor(hash.as_ref(), digest(&SHA1, &[nonce, stored.as_ref()].concat()).as_ref())
            }
            Plugin::CachingSha2 => {
                let hash = digest(&SHA256, password);
                let stored = digest(&SHA256, hash.as_ref());
                xor(hash.as_ref(), digest(&SHA256, &[stored.as_ref(), nonce].concat()).as_ref())
            }
            // MariaDB counts a signature of another length as an interrupted handshake.
            Plugin::Unsupported(name) if name == "client_ed25519" => vec![0; ED25519_SIGNATURE_BYTES],
            Plugin::Unsupported(_) => vec![0],
        }
    }
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}
