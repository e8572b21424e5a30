//! Splits a JSON object into its keys and values.
//!
//! Most of a log line is strings without escapes and whole numbers. Those are recognised here, several times faster than
//! by `serde_json`, which reads all other values.

use serde::Deserialize;
use serde_json::value::RawValue;
use std::borrow::Cow;

/// Visits each key, unescaped, with its value as written. Returns the text after the object. `None`: the text does not
/// begin with a valid object, which may show only after some visits.
pub(super) fn for_each<'a>(object: &'a str, mut visit: impl FnMut(&str, &'a str)) -> Option<&'a str> {
    let mut cursor = Cursor { text: object, at: 0 };
    cursor.skip(b'{')?;
    if cursor.skip(b'}').is_some() {
        return Some(&object[cursor.at..]);
    }
    loop {
        let key = cursor.string()?;
        cursor.skip(b':')?;
        visit(&key, cursor.value()?);
        if cursor.skip(b',').is_none() {
            return cursor.skip(b'}').map(|()| &object[cursor.at..]);
        }
    }
}

/// The content of a string in quotes. It is copied only if it has escapes.
pub(super) fn unescape(string: &str) -> Option<Cow<'_, str>> {
    Cursor { text: string, at: 0 }.string()
}

struct Cursor<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Cursor<'a> {
    #[inline(always)]
    fn string(&mut self) -> Option<Cow<'a, str>> {
        self.peek()?;
        match plain_string_length(self.rest()) {
            Some(length) => Some(self.take(length)[1..length - 1].into()),
            None => serde_json::from_str(self.value()?).ok().map(Cow::Owned),
        }
    }

    #[inline(always)]
    fn value(&mut self) -> Option<&'a str> {
        self.peek()?;
        let length = plain_string_length(self.rest()).or_else(|| whole_number_length(self.rest()));
        Some(self.take(length.or_else(|| any_value_length(&self.text[self.at..]))?))
    }

    fn skip(&mut self, expected: u8) -> Option<()> {
        (self.peek()? == expected).then(|| self.at += 1)
    }

    /// Skips white space, and returns the byte after it.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.at)? {
                b' ' | b'\t' | b'\n' | b'\r' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    #[inline(always)]
    fn take(&mut self, length: usize) -> &'a str {
        self.at += length;
        &self.text[self.at - length..self.at]
    }

    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }
}

/// The length of a leading string without escapes, with its quotes.
#[inline(always)]
fn plain_string_length(text: &[u8]) -> Option<usize> {
    let content = text.strip_prefix(b"\"")?;
    let end = find_special(content)?;
    (content[end] == b'"').then_some(end + 2)
}

/// Finds the first quote, backslash or control character, eight bytes at a time.
#[inline(always)]
pub(super) fn find_special(text: &[u8]) -> Option<usize> {
    let repeat = |byte| u64::from_le_bytes([byte; 8]);
    // Sets the top bit of the first byte that is below `bound`, and of none before it.
    let below = |word: u64, bound| word.wrapping_sub(repeat(bound)) & !word & repeat(0x80);
    let (words, rest) = text.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let special = below(word ^ repeat(b'"'), 1) | below(word ^ repeat(b'\\'), 1) | below(word, b' ');
        if special != 0 {
            return Some(8 * index + special.trailing_zeros() as usize / 8);
        }
    }
    Some(8 * words.len() + rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))?)
}

/// The length of a leading number above 0 that has only digits.
fn whole_number_length(text: &[u8]) -> Option<usize> {
    let end = text.iter().position(|byte| !byte.is_ascii_digit())?;
    (matches!(text[0], b'1'..=b'9') && !matches!(text[end], b'.' | b'e' | b'E')).then_some(end)
}

fn any_value_length(text: &str) -> Option<usize> {
    Some(<&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(text)).ok()?.get().len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn check(text: &str) {
        let mut members = BTreeMap::new();
        let is_valid = for_each(text, |key, value| _ = members.insert(key.to_owned(), value)).is_some();
        let expected = BTreeMap::<String, &RawValue>::deserialize(&mut serde_json::Deserializer::from_str(text)).ok();
        let expected = expected.map(|members| members.into_iter().map(|(key, value)| (key, value.get())).collect());
        assert_eq!(is_valid.then_some(members), expected, "{text:?}");
    }

    /// Cuts some objects at every position, and there removes, inserts and replaces a character.
    #[test]
    fn agrees_with_serde_json() {
        for object in [
            "{}",
            r#"{"level":"info","n":10,"n":0,"":"","größe":"longer than two words of 8 bytes"}"#,
            r#" { "a\u00e9" : "\"\\" , "b": -1.5e3, "c": [1, {"d": null}], "e": true, "f": 7 } rest"#,
        ] {
            for (at, old) in object.char_indices() {
                let (before, after) = (&object[..at], &object[at + old.len_utf8()..]);
                check(before);
                check(&format!("{before}{after}"));
                for new in ('\0'..='ÿ').chain(['€']) {
                    check(&format!("{before}{new}{after}"));
                    check(&format!("{before}{new}{old}{after}"));
                }
            }
        }
    }
}
