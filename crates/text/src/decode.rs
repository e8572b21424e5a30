//! Bytes to text: the byte-order mark, the encoding, the line ends.

use encoding_rs::UTF_8;
use thiserror::Error;

/// Why bytes are no text. The text of an error never repeats what was read: it may be a secret.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum EncodingError {
    /// Zero bytes, which no text has.
    #[error(
        "line {line} has a zero byte: this is no text, or it is UTF-32, or UTF-16 without a byte-order mark; save it as UTF-8"
    )]
    Binary {
        /// Counted from 1.
        line: usize,
    },
    /// Another encoding, mostly Latin-1 or Windows-1252.
    #[error("line {line} is not UTF-8 (it may be Latin-1 or Windows-1252); save the file as UTF-8")]
    NotUtf8 {
        /// Counted from 1.
        line: usize,
    },
}

/// Text without its byte-order mark, with `\n` where the bytes have `\r\n`; or `\r`, if that alone ends their lines.
///
/// # Errors
/// [`EncodingError`] for what is neither UTF-8 nor UTF-16 with a byte-order mark.
pub fn decode(bytes: Vec<u8>) -> Result<String, EncodingError> {
    let text = decode_exact(bytes)?;
    let ends = if text.contains('\n') { "\r\n" } else { "\r" };
    Ok(if text.contains(ends) { text.replace(ends, "\n") } else { text })
}

/// Text without its byte-order mark, with the line ends that it has.
///
/// # Errors
/// [`EncodingError`] for what is neither UTF-8 nor UTF-16 with a byte-order mark.
pub fn decode_exact(bytes: Vec<u8>) -> Result<String, EncodingError> {
    // A byte-order mark overrides the encoding.
    let (text, _, is_malformed) = UTF_8.decode(&bytes);
    if is_malformed {
        return Err(EncodingError::NotUtf8 { line: first_line_with(&text, char::REPLACEMENT_CHARACTER) });
    }
    if text.contains('\0') {
        return Err(EncodingError::Binary { line: first_line_with(&text, '\0') });
    }
    Ok(text.into_owned())
}

fn first_line_with(text: &str, letter: char) -> usize {
    text.split('\n').take_while(|line| !line.contains(letter)).count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn reads_like_a_clean_file() {
        for bytes in
            ["a: 1\nb: ü\n", "\u{feff}a: 1\nb: ü\n", "a: 1\r\nb: ü\r\n", "\u{feff}a: 1\r\nb: ü\r\n", "a: 1\rb: ü\r"]
        {
            assert_eq!(decode(bytes.into()).as_deref(), Ok("a: 1\nb: ü\n"));
        }
        assert_eq!(decode(utf16("\u{feff}a: 1\r\nb: ü\r\n")).as_deref(), Ok("a: 1\nb: ü\n"));
        assert_eq!(decode(b"\xFE\xFF\0a".to_vec()).as_deref(), Ok("a"));
        assert_eq!(decode(vec![]).as_deref(), Ok(""));
        assert_eq!(decode_exact("\u{feff}a\r\n".into()).as_deref(), Ok("a\r\n"));
    }

    #[test]
    fn names_what_it_cannot_read() {
        assert_eq!(decode(utf16("cluster: shop")), Err(EncodingError::Binary { line: 1 }));
        assert_eq!(decode(b"\xFF\xFE\0\0a\0\0\0".to_vec()), Err(EncodingError::Binary { line: 1 }));
        assert_eq!(decode(b"a\nK\xF6ln\n".to_vec()), Err(EncodingError::NotUtf8 { line: 2 }));
        assert_eq!(decode(b"text\nmore text\nand \0 then\n".to_vec()), Err(EncodingError::Binary { line: 3 }));
    }
}
