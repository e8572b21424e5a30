//! The credentials in the headers of a request.

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderMap, HeaderValue, header};
use std::borrow::Cow;

/// The metadata in which etcd's clients send their token.
const TOKEN: &str = "token";

/// Longest value that is read. A token has 47 bytes.
const BYTES_MAX: usize = 4096;

/// The two headers that may have a token, as they were sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Credentials<'a> {
    authorization: Option<&'a [u8]>,
    token: Option<&'a [u8]>,
}

impl<'a> Credentials<'a> {
    /// The credentials in the headers of a request.
    pub fn of(headers: &'a HeaderMap) -> Credentials<'a> {
        let bytes = |value: &'a HeaderValue| value.as_bytes();
        Credentials {
            authorization: headers.get(header::AUTHORIZATION).map(bytes),
            token: headers.get(TOKEN).map(bytes),
        }
    }

    /// The token: from `authorization: Bearer TOKEN`, the password of `authorization: Basic`, or the whole value of
    /// `authorization: TOKEN` and `token: TOKEN`, as etcd's clients send it. Any other value is returned as it is, and
    /// refused later.
    pub fn token(self) -> Option<Cow<'a, str>> {
        let text = |bytes: &'a [u8]| std::str::from_utf8(bytes).unwrap_or("").trim();
        let Some(authorization) = self.authorization.filter(|value| !value.is_empty()) else {
            return self.token.filter(|value| !value.is_empty()).map(|value| text(value).into());
        };
        if authorization.len() > BYTES_MAX {
            return Some("".into());
        }
        let value = text(authorization);
        match value.split_once(' ') {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("bearer") => Some(rest.trim().into()),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("basic") => Some(password(rest.trim()).into()),
            _ => Some(value.into()),
        }
    }

    /// A copy, to compare later requests with.
    pub fn to_stored(self) -> StoredCredentials {
        StoredCredentials { authorization: self.authorization.map(Into::into), token: self.token.map(Into::into) }
    }
}

fn password(encoded: &str) -> String {
    let decoded = BASE64_STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.and_then(|pair| pair.split_once(':').map(|(_, password)| password.to_owned())).unwrap_or_default()
}

/// The credentials of an earlier request on the same connection. They are never printed.
pub struct StoredCredentials {
    authorization: Option<Box<[u8]>>,
    token: Option<Box<[u8]>>,
}

impl StoredCredentials {
    /// Whether they are the same. The comparison need not take constant time: only the client that sent them can
    /// measure it.
    pub fn matches(&self, sent: Credentials<'_>) -> bool {
        self.authorization.as_deref() == sent.authorization && self.token.as_deref() == sent.token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every way in which clients send a token, and values that have none.
    #[test]
    fn tokens_are_found() {
        let basic = |pair: &str| format!("Basic {}", BASE64_STANDARD.encode(pair));
        for (authorization, token, expect) in [
            (None, None, None),
            (Some("Bearer abc".to_owned()), None, Some("abc")),
            (Some("bearer  abc ".to_owned()), None, Some("abc")),
            (Some("abc".to_owned()), None, Some("abc")),
            (None, Some("abc"), Some("abc")),
            (Some(basic("ann:abc")), None, Some("abc")),
            (Some(basic("ann:a:c")), None, Some("a:c")),
            (Some(basic("ann")), None, Some("")),
            (Some("Basic !".to_owned()), None, Some("")),
            (Some("Bearer abc".to_owned()), Some("other"), Some("abc")),
            (Some(String::new()), Some(""), None),
            (Some("x".repeat(BYTES_MAX + 1)), None, Some("")),
        ] {
            let mut headers = HeaderMap::new();
            if let Some(value) = &authorization {
                headers.insert(header::AUTHORIZATION, value.parse().expect("a value"));
            }
            if let Some(value) = token {
                headers.insert(TOKEN, value.parse().expect("a value"));
            }
            let sent = Credentials::of(&headers);
            assert_eq!(sent.token().as_deref(), expect, "{authorization:?} {token:?}");
            assert!(sent.to_stored().matches(sent));
        }
    }
}
