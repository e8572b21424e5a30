//! Finds many patterns in texts that hardly ever have one.
//!
//! A bitmap of the patterns' first bytes rules out most places. The automaton is built only when a text passes that test,
//! because it would be most of a shim's memory.

use aho_corasick::{AhoCorasick, AhoCorasickKind, Match};
use std::collections::BTreeSet;
use std::sync::OnceLock;

/// Each pattern has at least so many bytes.
const HEAD_BYTES: usize = 4;
const HASH_BITS: u32 = 14;
/// Most patterns that are compared at one place, and most bytes of each. The automaton takes linear time for the rest.
const COMPARED_MAX: usize = 8;
const COMPARED_BYTES_MAX: usize = 32;

pub(super) struct Finder<P> {
    /// Sorted by their bytes.
    pub(super) patterns: Vec<P>,
    heads: Box<[u8; (1 << HASH_BITS) / 8]>,
    automaton: OnceLock<AhoCorasick>,
}

impl<P: AsRef<[u8]>> Finder<P> {
    /// `P` must be ordered by its bytes first.
    pub(super) fn new(patterns: BTreeSet<P>) -> Self {
        let mut heads = Box::new([0; (1 << HASH_BITS) / 8]);
        for bit in patterns.iter().map(|pattern| hash(pattern.as_ref())) {
            heads[bit / 8] |= 1 << (bit % 8);
        }
        Finder { patterns: patterns.into_iter().collect(), heads, automaton: OnceLock::new() }
    }

    /// `false`: the text has no pattern.
    pub(super) fn may_match(&self, text: &[u8]) -> bool {
        let mut bits = text.windows(HEAD_BYTES).map(hash).enumerate();
        bits.any(|(at, bit)| self.heads[bit / 8] & (1 << (bit % 8)) != 0 && self.may_begin(&text[at..]))
    }

    /// All matches, also those that overlap.
    pub(super) fn find(&self, text: &[u8]) -> Vec<Match> {
        if !self.may_match(text) {
            return Vec::new();
        }
        let automaton = self.automaton.get_or_init(|| {
            let built = AhoCorasick::builder().kind(Some(AhoCorasickKind::ContiguousNFA)).build(&self.patterns);
            built.expect("only a total length beyond 2 GiB is refused")
        });
        automaton.find_overlapping_iter(text).collect()
    }

    fn may_begin(&self, text: &[u8]) -> bool {
        let head = &text[..HEAD_BYTES];
        let first = self.patterns.partition_point(|pattern| pattern.as_ref() < head);
        let mut alike = self.patterns[first..].iter().map(P::as_ref).take_while(|it| it.starts_with(head)).enumerate();
        alike.any(|(count, it)| count == COMPARED_MAX || text.starts_with(&it[..it.len().min(COMPARED_BYTES_MAX)]))
    }
}

/// Fibonacci hashing of the first bytes.
fn hash(bytes: &[u8]) -> usize {
    let head: &[u8; HEAD_BYTES] = bytes.first_chunk().expect("no pattern is shorter");
    (u32::from_le_bytes(*head).wrapping_mul(0x9e37_79b9) >> (u32::BITS - HASH_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_automaton_waits_for_the_first_match() {
        let finder = Finder::new(["abcd", "sword", "swordfish"].into());
        assert!(finder.find(b"sworn by abc").is_empty() && finder.automaton.get().is_none());
        let found: Vec<_> = finder.find(b"swordfish abcd").iter().map(Match::range).collect();
        assert_eq!(found, [0..5, 0..9, 10..14]);
    }

    #[test]
    fn long_and_similar_patterns_are_told_apart() {
        for prefix in ["key-".to_owned(), "x".repeat(COMPARED_BYTES_MAX)] {
            let finder = Finder::new((10..40).map(|number| format!("{prefix}{number}")).collect());
            for number in 10..50 {
                assert_eq!(finder.find(format!("a {prefix}{number}").as_bytes()).len(), usize::from(number < 40));
            }
        }
    }
}
