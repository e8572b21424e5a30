//! The end of a build's output.

/// Appends to a text of which only the end is kept.
pub(crate) fn keep_tail(tail: &mut String, text: &str, bytes_max: usize) {
    tail.push_str(text);
    tail.drain(..tail.ceil_char_boundary(tail.len().saturating_sub(bytes_max)));
}
