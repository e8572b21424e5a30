//! The passwords and keys of a database. All follow from one secret, so its instances need no other.

use base64::Engine as _;
use regrow_model::access::TOKEN_MARK;
use regrow_text::Secret;

/// The contexts of a derivation must never change: databases have the results.
const CONTEXT: &str = "regrow 2027-01-04 database";

#[derive(Clone)]
pub(crate) struct Credentials(Secret);

impl Credentials {
    pub(crate) fn of(key: Secret) -> Credentials {
        Credentials(key)
    }

    pub(crate) fn new_key() -> Secret {
        Secret::new(hex::encode(regrow_sys::random::random_bytes::<32>()))
    }

    /// The password in the app's URL.
    pub(crate) fn login(&self, number: u32) -> Secret {
        self.password(&format!("login {number}"))
    }

    pub(crate) fn superuser(&self) -> Secret {
        self.password("superuser")
    }

    pub(crate) fn replication(&self) -> Secret {
        self.password("replication")
    }

    /// The password of Patroni's API, or of Sentinel.
    pub(crate) fn failover(&self) -> Secret {
        self.password("failover")
    }

    pub(crate) fn store_token(&self) -> Secret {
        let random = base64::prelude::BASE64_URL_SAFE_NO_PAD.encode(self.derive("store token"));
        Secret::new(format!("{TOKEN_MARK}{random}"))
    }

    /// The private key of the certificate authority between pgBackRest's programs.
    pub(crate) fn authority_seed(&self) -> [u8; 32] {
        self.derive("certificate authority")
    }

    /// It needs no quoting in a URL or in a configuration file.
    fn password(&self, purpose: &str) -> Secret {
        Secret::new(hex::encode(&self.derive(purpose)[..20]))
    }

    fn derive(&self, purpose: &str) -> [u8; 32] {
        blake3::derive_key(&format!("{CONTEXT} {purpose}"), self.0.expose().as_bytes())
    }
}
