//! The index of a chunk, which lets a search skip it: the range of each numeric field, and a Bloom filter of words.

use super::{json, logfmt};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Numeric fields with a range. Programs that use ids as keys have more.
const FIELDS_MAX: usize = 64;
/// Shorter words are in nearly every chunk.
const WORD_BYTES_MIN: usize = 4;
/// With one byte for each word, 5 probes give 2% of false positives.
const PROBES: u64 = 5;

#[derive(Debug)]
pub(crate) struct Index {
    /// The least and the greatest number, by the last part of the field's name. As bits, which JSON keeps exactly.
    pub(crate) ranges: BTreeMap<String, [u64; 2]>,
    pub(crate) bloom: Vec<u8>,
}

impl Index {
    pub(crate) fn of(lines: &[u8]) -> Index {
        let text = with_unescaped_copy(lines);
        Index { ranges: ranges(&text), bloom: bloom(&text) }
    }

    /// Whether the least or the greatest number of a key may pass a comparison.
    pub(crate) fn may_have_number(&self, key: &str, passes: impl Fn(f64) -> bool) -> bool {
        match self.ranges.get(key) {
            Some(range) => range.map(f64::from_bits).into_iter().any(passes),
            None => self.ranges.len() >= FIELDS_MAX,
        }
    }

    /// Whether every word of a text may be a whole word in the chunk.
    pub(crate) fn may_have_words(&self, text: &str) -> bool {
        let mut bits = word_hashes(text.as_bytes()).flat_map(|hash| probes(hash, self.bloom.len()));
        bits.all(|(byte, mask)| self.bloom[byte] & mask != 0)
    }
}

/// The lines, and a copy without their needless escapes if they have any.
fn with_unescaped_copy(lines: &[u8]) -> Cow<'_, [u8]> {
    let (mut copy, mut copied) = (Vec::new(), 0);
    for (escape, byte) in json::needless_escapes(lines) {
        copy.extend(lines[copied..escape.start].iter().chain([&byte]));
        copied = escape.end;
    }
    if copy.is_empty() { lines.into() } else { [lines, &copy, &lines[copied..]].concat().into() }
}

fn ranges(lines: &[u8]) -> BTreeMap<String, [u64; 2]> {
    let mut ranges: BTreeMap<&[u8], [f64; 2]> = BTreeMap::new();
    for sign in memchr::memchr2_iter(b':', b'=', lines) {
        let Some(before) = up_to_key_end(lines, sign) else { continue };
        let Some(number) = json::value_after_key(&lines[before.len()..]).and_then(json::leading_number) else {
            continue;
        };
        let key = before.rsplit(|byte| !json::is_verbatim(*byte)).next().unwrap_or_default();
        if let Some([least, greatest]) = ranges.get_mut(key) {
            (*least, *greatest) = (least.min(number), greatest.max(number));
        } else if ranges.len() < FIELDS_MAX {
            ranges.insert(key, [number; 2]);
        }
    }
    ranges.into_iter().map(|(key, range)| (String::from_utf8_lossy(key).into(), range.map(f64::to_bits))).collect()
}

/// The bytes up to the end of the key before a `:` or `=`. The parameters of a URL are no keys.
fn up_to_key_end(lines: &[u8], sign: usize) -> Option<&[u8]> {
    let before = &lines[..sign];
    if lines[sign] == b':' {
        return before.trim_ascii_end().strip_suffix(b"\"");
    }
    before.iter().rfind(|byte| !logfmt::is_of_key(**byte))?.is_ascii_whitespace().then_some(before)
}

fn bloom(lines: &[u8]) -> Vec<u8> {
    let mut hashes: Vec<u64> = word_hashes(lines).collect();
    hashes.sort_unstable();
    hashes.dedup();
    let bytes = hashes.len() + 1;
    let mut bloom = vec![0; bytes];
    hashes.into_iter().flat_map(|hash| probes(hash, bytes)).for_each(|(byte, mask)| bloom[byte] |= mask);
    bloom
}

/// FNV-1a of each run of ASCII letters and digits. It is part of the file format.
fn word_hashes(text: &[u8]) -> impl Iterator<Item = u64> {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let words = text.split(|byte| !byte.is_ascii_alphanumeric()).filter(|word| word.len() >= WORD_BYTES_MIN);
    words.map(move |word| word.iter().fold(0xcbf2_9ce4_8422_2325, step))
}

/// The bytes and bits of a word. Source: Kirsch and Mitzenmacher, "Less hashing, same performance".
fn probes(hash: u64, bytes: usize) -> impl Iterator<Item = (usize, u8)> {
    let bits = (0..PROBES).map(move |probe| hash.wrapping_add(probe * (hash >> 32 | 1)) % (8 * bytes as u64));
    bits.map(|bit| ((bit / 8) as usize, 1 << (bit % 8)))
}
