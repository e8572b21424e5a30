//! The cookies of a browser. `__Host-` keeps other hosts of the domain from setting them (RFC 6265bis 4.1.3.2).

use http::{HeaderMap, HeaderName, header};

/// The token of a login.
pub const SESSION: &str = "__Host-regrow";

/// The value of a cookie. HTTP/2 can send each in a header of its own, and those of other programs need not be text.
pub fn get<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut all = headers.get_all(header::COOKIE).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    all.find_map(|cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
}

/// The header that sets a cookie for so many seconds; 0 deletes it. `Lax` lets links from other sites work.
pub fn set(name: &str, value: &str, seconds: u64) -> [(HeaderName, String); 1] {
    [(header::SET_COOKIE, format!("{name}={value}; Max-Age={seconds}; Path=/; Secure; HttpOnly; SameSite=Lax"))]
}
