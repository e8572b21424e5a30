//! A command on keys of several slots, as one command for each slot. Pure.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::keys::Keys;
use crate::slot::Slot;

use super::keys::Words;
use super::request::encode;

/// One part of a command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) slot: Slot,
    pub(crate) request: Bytes,
    /// Which keys of the whole these are, from 0, in the order of the part.
    pub(crate) places: Vec<u32>,
}

/// Why a command cannot be split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NotSplittable {
    /// Words are missing; the server says so best.
    Incomplete,
    /// It depends on all its keys together.
    Together,
}

/// Splits `NAME (key word…)…`, or `NAME number (key word…)… option…`, with `step` words for each key. Within a part the
/// order is that of the whole, so of the same key given twice the last one counts.
pub(crate) fn split(keys: Keys, words: Words<'_>, step: usize) -> Result<Vec<Part>, NotSplittable> {
    let name = words.get(0).ok_or(NotSplittable::Incomplete)?;
    let places = keys.places(&words).filter(|places| !places.is_empty()).ok_or(NotSplittable::Incomplete)?;
    let (first, end) = (places[0], places[places.len() - 1] + step);
    if end > words.len() {
        return Err(NotSplittable::Incomplete);
    }
    let counted = matches!(keys, Keys::Counted { .. });
    let options: Vec<&[u8]> = words.from(end).collect();
    if (first..words.len()).skip(end - first).any(|at| words.is(at, "NX") || words.is(at, "XX")) {
        return Err(NotSplittable::Together);
    }
    let mut groups: BTreeMap<Slot, (Vec<u32>, Vec<&[u8]>)> = BTreeMap::new();
    for (place, index) in places.into_iter().enumerate() {
        let (places, parts) = groups.entry(Slot::of_key(words.get(index).unwrap_or_default())).or_default();
        places.push(u32::try_from(place).map_err(|_| NotSplittable::Incomplete)?);
        parts.extend((index..index + step).filter_map(|index| words.get(index)));
    }
    let part = |(slot, (places, parts)): (Slot, (Vec<u32>, Vec<&[u8]>))| {
        let number = places.len().to_string();
        let head = [Some(name), counted.then_some(number.as_bytes())].into_iter().flatten();
        Part { slot, request: encode(head.chain(parts).chain(options.iter().copied())).freeze(), places }
    };
    Ok(groups.into_iter().map(part).collect())
}

#[cfg(test)]
mod tests {
    use super::super::keys::tests::with_words;
    use super::*;

    fn parts(line: &str, step: usize) -> Result<Vec<(String, Vec<u32>)>, NotSplittable> {
        with_words(line, |words| {
            let keys = Keys::of(words.get(0).unwrap()).unwrap_or(Keys::Range { first: 1, last: -1, step });
            Ok(split(keys, words, step)?
                .into_iter()
                .map(|part| {
                    let text = String::from_utf8(part.request.to_vec()).unwrap();
                    let words: Vec<_> = text.split("\r\n").skip(2).step_by(2).collect();
                    (words.join(" "), part.places)
                })
                .collect())
        })
    }

    /// Keys of one slot stay together and in order, with what belongs to them.
    #[test]
    fn splits() {
        assert_eq!(
            parts("MGET {a}1 b {a}2", 1),
            Ok(vec![("MGET b".to_owned(), vec![1]), ("MGET {a}1 {a}2".to_owned(), vec![0, 2])])
        );
        assert_eq!(
            parts("MSET b 1 a 2 b 3", 2),
            Ok(vec![("MSET b 1 b 3".to_owned(), vec![0, 2]), ("MSET a 2".to_owned(), vec![1])])
        );
        assert_eq!(parts("MSET b 1 a", 2), Err(NotSplittable::Incomplete));
        assert_eq!(
            parts("MSETEX 3 b 1 a 2 b 3 EX 9", 2),
            Ok(vec![("MSETEX 2 b 1 b 3 EX 9".to_owned(), vec![0, 2]), ("MSETEX 1 a 2 EX 9".to_owned(), vec![1])])
        );
        assert_eq!(parts("MSETEX 2 b 1 a 2 NX", 2), Err(NotSplittable::Together));
        assert_eq!(parts("MSETEX 2 b 1 a", 2), Err(NotSplittable::Incomplete));
    }
}
