//! The codes by which programs colour their output and move the cursor. Source: ECMA-48, 5.4 "Control sequences".

use std::borrow::Cow;

const INTRODUCER: &str = "\x1b[";

/// The text without those codes. Other control characters stay, and so does every line end.
pub fn without_colours(text: &str) -> Cow<'_, str> {
    if !text.contains('\x1b') {
        return text.into();
    }
    let mut parts = text.split(INTRODUCER);
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let after_parameters = part.trim_start_matches(|c| matches!(c, '0'..='?'));
        match after_parameters.strip_prefix(|c: char| c.is_ascii_alphabetic()) {
            Some(rest) => plain.push_str(rest),
            None => plain.extend([INTRODUCER, part]),
        }
    }
    // `tput sgr0` also selects ASCII.
    plain.replace("\x1b(B", "").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_codes_are_removed() {
        for (text, plain) in [
            ("\x1b[1;31mERROR\x1b(B\x1b[m é\x1b[K", "ERROR é"),
            ("\x1b[38:5:196mred\x1b[?25l", "red"),
            ("cut \x1b[3\nm [0m", "cut \x1b[3\nm [0m"),
        ] {
            assert_eq!(without_colours(text), plain);
        }
    }
}
