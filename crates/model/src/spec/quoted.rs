//! Quotes a user's text in a message.

/// The user's own text inside a message: in backticks, on one line, cut when it is long.
pub fn quoted(text: &str) -> String {
    if text.is_empty() { "`\"\"`".to_owned() } else { format!("`{}`", clipped(text)) }
}

/// The user's own text on one line, cut when it is long.
pub fn clipped(text: &str) -> String {
    let mut short: String = text.chars().take(QUOTED_MAX).map(visible).collect();
    if text.chars().nth(QUOTED_MAX).is_some() {
        short.push('…');
    }
    short
}

/// Most characters of the user's own text that a message repeats.
const QUOTED_MAX: usize = 60;

/// A character, or a stand-in for one that a terminal would obey.
pub fn visible(character: char) -> char {
    match character {
        '\t' => ' ',
        character if character.is_control() => '\u{fffd}',
        // These reorder what follows them, so that a line reads as something that it is not.
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => '\u{fffd}',
        character => character,
    }
}
