//! Masks parts of a line of JSON so that it stays JSON: log servers refuse or flatten a line that does not parse.

use serde::de::IgnoredAny;
use std::ops::Range;

/// The line with `mask` in place of `ranges`, which are sorted; `None` if it is no JSON object or array on one line.
///
/// Brackets, commas and quotes stay. A number, `true`, `false` or `null` that a range touches becomes a string.
pub(super) fn masked(line: &str, ranges: &[Range<usize>], mask: &str) -> Option<String> {
    let is_document = line.trim_start().starts_with(['{', '[']) && !line.trim_end().contains('\n');
    if !is_document || serde_json::from_str::<IgnoredAny>(line).is_err() {
        return None;
    }
    let is_secret = |piece: Range<usize>| {
        let next = ranges.partition_point(|range| range.end <= piece.start);
        ranges.get(next).is_some_and(|range| range.start < piece.end)
    };
    let mut out = String::with_capacity(line.len());
    let (mut at, mut is_in_string, mut is_masking) = (0, false, false);
    while at < line.len() {
        let (kind, length) = piece(&line[at..], is_in_string);
        let text = &line[at..at + length];
        let was_masking = std::mem::replace(&mut is_masking, false);
        match (kind, is_secret(at..at + length)) {
            (Piece::Quote, _) => {
                is_in_string = !is_in_string;
                out.push_str(text);
            }
            (Piece::Structure, _) | (Piece::Character | Piece::Literal, false) => out.push_str(text),
            (Piece::Character, true) => {
                is_masking = true;
                out.push_str(if was_masking { "" } else { mask });
            }
            (Piece::Literal, true) => out.extend(["\"", mask, "\""]),
        }
        at += length;
    }
    Some(out)
}

/// A piece of JSON that is masked whole or not at all.
#[derive(Clone, Copy)]
enum Piece {
    Quote,
    /// Of a string; it may be an escape.
    Character,
    Literal,
    Structure,
}

/// The piece that the rest of a valid document begins with, and its length.
fn piece(rest: &str, is_in_string: bool) -> (Piece, usize) {
    let is_literal = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    match (rest.as_bytes(), is_in_string) {
        ([b'"', ..], _) => (Piece::Quote, 1),
        ([b'\\', b'u', ..], true) => (Piece::Character, 6),
        ([b'\\', ..], true) => (Piece::Character, 2),
        (_, true) => (Piece::Character, rest.chars().next().map_or(1, char::len_utf8)),
        (_, false) if rest.starts_with(is_literal) => {
            (Piece::Literal, rest.find(|c| !is_literal(c)).unwrap_or(rest.len()))
        }
        (_, false) => (Piece::Structure, 1),
    }
}
