//! Forms: `application/x-www-form-urlencoded`, in a body or in the query of a URL.
//!
//! Source: the URL standard, "application/x-www-form-urlencoded parsing". Unlike there, text in another encoding is
//! refused instead of being replaced.

use axum::http::{HeaderMap, header};
use regrow_api::mount::usage;
use regrow_api::wire::Refusal;

/// The media type.
pub(super) const FORM: &str = "application/x-www-form-urlencoded";

/// Whether a body is a form.
pub(super) fn is_form(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    kind.split(';').next().unwrap_or_default().trim().eq_ignore_ascii_case(FORM)
}

/// The fields in their order.
///
/// Errors: a field that is not UTF-8.
pub(super) fn fields(text: &[u8]) -> Result<Vec<(String, String)>, Refusal> {
    let parts = text.split(|byte| *byte == b'&').filter(|part| !part.is_empty());
    let read = parts.map(|part| {
        let (name, value) = match part.iter().position(|byte| *byte == b'=') {
            Some(at) => (&part[..at], &part[at + 1..]),
            None => (part, &[][..]),
        };
        let name = String::from_utf8(decoded(name)).map_err(|_| encoding("the name of a field"))?;
        match String::from_utf8(decoded(value)) {
            Ok(value) => Ok((name, value)),
            Err(_) => Err(encoding(&format!("the field `{}`", cut(&name)))),
        }
    });
    read.collect()
}

fn encoding(what: &str) -> Refusal {
    usage(format!("{what} is not UTF-8 (it may be Latin-1 or Windows-1252): send UTF-8, as `%C3%B6` for ö"))
}

/// A field's name, safe to repeat in a message.
pub(super) fn cut(field: &str) -> String {
    field.chars().take(64).filter(|c| !c.is_control()).collect()
}

/// A `%` without two hexadecimal digits stays.
fn decoded(text: &[u8]) -> Vec<u8> {
    let digit = |at: usize| text.get(at).and_then(|byte| char::from(*byte).to_digit(16));
    let (mut out, mut at) = (Vec::with_capacity(text.len()), 0);
    while let Some(byte) = text.get(at) {
        let escaped = if *byte == b'%' { digit(at + 1).zip(digit(at + 2)) } else { None };
        match escaped.and_then(|(high, low)| u8::try_from(16 * high + low).ok()) {
            Some(byte) => out.push(byte),
            None => out.push(if *byte == b'+' { b' ' } else { *byte }),
        }
        at += if escaped.is_some() { 3 } else { 1 };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Escapes are decoded, wrong ones stay, and an error names another encoding.
    #[test]
    fn forms() {
        let read = |text: &str| fields(text.as_bytes()).map_err(|refusal| refusal.error);
        let pairs =
            |all: &[(&str, &str)]| Ok(all.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect());
        assert_eq!(read("a=K%C3%B6ln+1%2B1&&b&c==%zz%4"), pairs(&[("a", "Köln 1+1"), ("b", ""), ("c", "=%zz%4")]));
        assert_eq!(read(""), pairs(&[]));
        assert!(read("x=1&args=K%F6ln").is_err_and(|error| error.contains("`args` is not UTF-8")));
        assert!(read("%F6=1").is_err());
    }
}
