//! Verifies an ID token. Source: OpenID Connect Core 3.1.3.7, RFC 7515, RFC 7518.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

/// How far the provider's clock may differ from ours.
const SKEW_SECONDS: i64 = 120;

/// The values that a token's claims are checked against.
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client: &'a str,
    /// A login with a device code has none.
    pub(super) nonce: Option<&'a str>,
    /// Seconds since 1970.
    pub(super) now: i64,
}

/// The claims of a token. `keys`: the provider's JSON Web Key Set.
pub(super) fn verify(token: &str, keys: &Value, expected: &Expected<'_>) -> Result<Value, &'static str> {
    let claims = signed_claims(token, keys)?;
    let audience = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
    let seconds = |key: &str| claims[key].as_f64().map(|seconds| seconds as i64);
    let rules = [
        // Google may leave out the scheme.
        (
            claims["iss"] == expected.issuer
                || expected.issuer == "https://accounts.google.com" && claims["iss"] == "accounts.google.com",
            "it is from another issuer",
        ),
        (audience.iter().any(|client| client == expected.client), "it is for another client"),
        (claims.get("azp").is_none_or(|client| client == expected.client), "it is for another client"),
        (seconds("exp").is_some_and(|end| end > expected.now - SKEW_SECONDS), "it has expired; compare the clocks"),
        (
            seconds("nbf").is_none_or(|start| start < expected.now + SKEW_SECONDS),
            "it is not valid yet; compare the clocks",
        ),
        (expected.nonce.is_none_or(|nonce| claims["nonce"] == nonce), "it is for another login"),
        (claims["sub"].is_string(), "it names nobody"),
    ];
    rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(claims), |(_, why)| Err(why))
}

/// The claims of any JWT that the provider has signed.
pub(super) fn signed_claims(token: &str, keys: &Value) -> Result<Value, &'static str> {
    let json = |part| serde_json::from_slice::<Value>(&decoded(part)?).ok();
    let parts = || {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        Some((json(header)?, json(claims)?, signed, decoded(signature)?))
    };
    let (header, claims, signed, signature) = parts().ok_or("it is missing, or not a signed JWT")?;
    let mut keys = keys["keys"].as_array().into_iter().flatten();
    let is_signed = keys.any(|key| signed_by(key, &header["alg"], signed, &signature).is_some());
    is_signed.then_some(claims).ok_or("it is not signed with RS256 or ES256 by a key of the provider")
}

fn signed_by(key: &Value, algorithm: &Value, signed: &str, signature: &[u8]) -> Option<()> {
    let part = |name: &str| decoded(key[name].as_str()?);
    match (algorithm.as_str()?, key["kty"].as_str()?) {
        ("RS256", "RSA") => {
            // Some providers write a zero in front of the modulus.
            let n: Vec<u8> = part("n")?.into_iter().skip_while(|byte| *byte == 0).collect();
            RsaPublicKeyComponents { n, e: part("e")? }
                .verify(&RSA_PKCS1_2048_8192_SHA256, signed.as_bytes(), signature)
                .ok()
        }
        ("ES256", "EC") => {
            let point = [vec![4], part("x")?, part("y")?].concat();
            UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(signed.as_bytes(), signature).ok()
        }
        _ => None,
    }
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as SIGNING, EcdsaKeyPair, KeyPair};
    use serde_json::json;

    /// Shows that a token counts only if everything about it is right.
    #[test]
    fn each_rule_refuses() {
        let random = SystemRandom::new();
        let pair = || {
            EcdsaKeyPair::from_pkcs8(
                &SIGNING,
                EcdsaKeyPair::generate_pkcs8(&SIGNING, &random).unwrap().as_ref(),
                &random,
            )
            .unwrap()
        };
        let (own, other) = (pair(), pair());
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let point = own.public_key().as_ref();
        let keys = json!({"keys": [{"kty": "EC", "x": text(&point[1..33]), "y": text(&point[33..])}]});
        let check = |pair: &EcdsaKeyPair, algorithm: &str, key: &str, value: Value| {
            let mut claims = json!({"iss": "i", "aud": "c", "exp": 2000, "nonce": "n", "sub": "u"});
            claims[key] = value;
            let signed = [json!({"alg": algorithm}), claims].map(|part| text(part.to_string().as_bytes())).join(".");
            let token = format!("{signed}.{}", text(pair.sign(&random, signed.as_bytes()).unwrap().as_ref()));
            verify(&token, &keys, &Expected { issuer: "i", client: "c", nonce: Some("n"), now: 1000 }).is_ok()
        };
        assert!(check(&own, "ES256", "aud", json!(["b", "c"])));
        for (pair, algorithm) in [(&other, "ES256"), (&own, "none"), (&own, "HS256")] {
            assert!(!check(pair, algorithm, "sub", json!("u")), "{algorithm}");
        }
        let wrong = json!({"iss": "x", "aud": "x", "azp": "x", "exp": 500, "nbf": 1500, "nonce": null, "sub": null});
        for (key, value) in wrong.as_object().unwrap() {
            assert!(!check(&own, "ES256", key, value.clone()), "{key}");
        }
    }
}
