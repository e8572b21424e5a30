//! Errors in words.

use std::error::Error;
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

/// An error, and then what caused it, down to the first cause.
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

/// An error with its causes, on one line. A cause that the text already ends with is not repeated.
pub fn with_causes(error: &(dyn Error + 'static)) -> String {
    let causes = causes(error).map(ToString::to_string);
    causes
        .reduce(|text, cause| if text.ends_with(&cause) { text } else { format!("{text}: {cause}") })
        .unwrap_or_default()
}
