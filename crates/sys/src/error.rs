//! The system's errors in words.

use std::io;

/// The system's words for an error, without Rust's `(os error N)`, as a lower-case fragment.
pub fn reason(source: &io::Error) -> String {
    let text = source.to_string();
    let text = text.split(" (os error").next().unwrap_or(&text);
    let mut letters = text.chars();
    match letters.next() {
        // `I/O error` keeps its capitals.
        Some(first) if !letters.as_str().starts_with(|next: char| next == '/' || next.is_uppercase()) => {
            first.to_lowercase().chain(letters).collect()
        }
        _ => text.to_owned(),
    }
}
