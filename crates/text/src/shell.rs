//! Words for a POSIX shell.

/// A text as one word, always in quotes.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// The same, but without quotes where none are needed.
pub fn word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:=@%+,".contains(c));
    if is_plain { text.to_owned() } else { quoted(text) }
}
