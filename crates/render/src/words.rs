//! Decides which of a function's arguments in a source an error may quote.
//!
//! Errors are read in logs and events by people who may not read the keys. So a word is shown only where it stands in a
//! source: any other may be the value of a key, or made of one.

use regrow_model::{Entry, desired};
use std::sync::Arc;

/// The words of a template's sources.
#[derive(Clone, Debug, Default)]
pub(super) struct Words(Option<Arc<desired::Template>>);

/// Places of a word in a source that are looked at.
const PLACES_MAX: usize = 100;

impl Words {
    pub(super) fn new(template: &Entry<desired::Template>) -> Words {
        Words(Some(template.value.clone()))
    }

    /// The word in backticks, or `other` in its place.
    pub(super) fn show(&self, word: &str, other: &str) -> String {
        if self.stands(word) { format!("`{word}`") } else { other.to_owned() }
    }

    /// Whether it is a word of an action in one of the sources: `{{ … }}` or `{% … %}`.
    pub(super) fn stands(&self, word: &str) -> bool {
        let sources = self.0.iter().flat_map(|template| &template.sources);
        sources.into_iter().any(|source| stands(&source.text, word))
    }

    /// An engine's message; what is told in its place when it begins so, and goes on with values that stand in no source.
    pub(super) fn without_values(&self, message: &str, instead: &[(&str, &str)]) -> String {
        let found = instead.iter().find_map(|(start, instead)| Some((message.strip_prefix(start)?, instead)));
        match found {
            Some((value, instead)) if !self.stands(value.trim_matches(['\'', '"', '`'])) => (*instead).to_owned(),
            _ => message.to_owned(),
        }
    }
}

fn stands(text: &str, word: &str) -> bool {
    let joins = |c: char| c.is_alphanumeric() || c == '_';
    let latest = |before: &str, marks: [&str; 2]| marks.iter().filter_map(|mark| before.rfind(mark)).max();
    text.match_indices(word).take(PLACES_MAX).any(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + word.len()..]);
        let is_part =
            before.ends_with(joins) && word.starts_with(joins) || after.starts_with(joins) && word.ends_with(joins);
        !is_part && latest(before, ["{{", "{%"]) > latest(before, ["}}", "%}"])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_of_actions_stand_in_a_source() {
        let text = "secret {{ getv '/app/a*' }} hidden {% if x.wbe %}";
        for (word, expect) in [
            ("/app/a", true),
            ("/app", true),
            ("wbe", true),
            ("wb", false),
            ("secret", false),
            ("hidden", false),
            ("S3cr3t", false),
        ] {
            assert_eq!(stands(text, word), expect, "{word}");
        }
    }
}
