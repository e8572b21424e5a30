//! A command as its words, and the slot of its keys. Pure.

use std::ops::Range;

use crate::keys::Keys;
use crate::slot::Slot;

/// A command with its words as places in its bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Words<'a> {
    pub(crate) bytes: &'a [u8],
    pub(crate) places: &'a [Range<usize>],
}

impl<'a> Words<'a> {
    pub(crate) fn get(&self, index: usize) -> Option<&'a [u8]> {
        self.places.get(index).map(|place| &self.bytes[place.clone()])
    }

    pub(crate) fn len(&self) -> usize {
        self.places.len()
    }

    /// From one word on.
    pub(crate) fn from(self, index: usize) -> impl Iterator<Item = &'a [u8]> {
        self.places.iter().skip(index).map(move |place| &self.bytes[place.clone()])
    }

    /// Whether a word is this one, in any case.
    pub(crate) fn is(&self, index: usize, word: &str) -> bool {
        self.get(index).is_some_and(|found| found.eq_ignore_ascii_case(word.as_bytes()))
    }
}

impl crate::keys::Words for Words<'_> {
    fn count(&self) -> usize {
        self.len()
    }

    fn word(&self, index: usize) -> Option<&[u8]> {
        self.get(index)
    }
}

/// Keys of more than one slot in a command that needs them together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CrossSlot;

/// The slot of all keys; `None` without keys.
pub(crate) fn slot_of(keys: Keys, words: Words<'_>) -> Result<Option<Slot>, CrossSlot> {
    let (mut slot, mut crossed) = (None, false);
    keys.each(&words, |index| {
        let Some(key) = words.get(index) else { return };
        let this = Slot::of_key(key);
        crossed |= *slot.get_or_insert(this) != this;
    });
    if crossed { Err(CrossSlot) } else { Ok(slot) }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::super::request::{Parser, RequestLimits, encode};
    use super::*;

    /// Runs `check` with the words of a command line.
    pub(crate) fn with_words<T>(line: &str, check: impl FnOnce(Words<'_>) -> T) -> T {
        let bytes = encode(line.split(' '));
        let mut parser = Parser::default();
        parser.parse(&bytes, RequestLimits { bytes_max: 1 << 20, words_max: 1000 }).unwrap();
        check(Words { bytes: &bytes, places: parser.words() })
    }

    #[test]
    fn slots() {
        let slot = |line: &str, keys| with_words(line, |words| slot_of(keys, words));
        let all = Keys::Range { first: 1, last: -1, step: 1 };
        assert_eq!(slot("DEL {a}1 {a}2", all), Ok(Some(Slot::of_key(b"a"))));
        assert_eq!(slot("DEL a b", all), Err(CrossSlot));
        assert_eq!(slot("PING", Keys::None), Ok(None));
    }
}
