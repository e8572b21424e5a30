//! Parts of URLs.

/// A URL without its user and password, for messages and logs.
pub fn without_password(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    host.rsplit_once('@').map_or_else(|| url.to_owned(), |(_, host)| format!("{scheme}://{host}{path}"))
}

/// `HOST:PORT` without the port, and without the brackets of IPv6.
pub fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// Escapes a value for a path or a query. Source: RFC 3986, 2.1.
pub fn escaped(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte);
    text.bytes().map(|byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") }).collect()
}

/// Decodes percent escapes. Errors: the first that lacks its two hexadecimal digits.
pub fn unescaped(mut text: &[u8]) -> Result<Vec<u8>, &[u8]> {
    let mut bytes = Vec::with_capacity(text.len());
    while let Some(at) = text.iter().position(|byte| *byte == b'%') {
        let escape = &text[at..text.len().min(at + 3)];
        let digit = |place: usize| escape.get(place).and_then(|byte| char::from(*byte).to_digit(16)).ok_or(escape);
        bytes.extend(text[..at].iter().chain(&[(digit(1)? * 16 + digit(2)?) as u8]));
        text = &text[at + 3..];
    }
    bytes.extend(text);
    Ok(bytes)
}
