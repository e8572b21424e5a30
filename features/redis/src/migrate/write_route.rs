//! Routing of a source write to a target with several partitions. Pure: a write in, a [`WriteRoute`] out.
//!
//! A write whose keys are all in one partition is applied as it is. One with keys in several partitions is split, where the parts mean the
//! same as the whole. Where the result depends on values in other partitions, these are read first. Otherwise the keys that it writes are
//! copied from the source again.

use bytes::Bytes;

use crate::keys::Keys;

use super::partition::{Partition, Partitions, own};

/// The way to apply one write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WriteRoute {
    /// It changes no data of ours.
    Nothing,
    /// The start of a transaction.
    Begin,
    /// The end of a transaction.
    End,
    /// As it is, in one partition.
    Partition(Partition, Vec<Bytes>),
    /// Parts that mean the same together, each in its partition.
    Split(Vec<(Partition, Vec<Bytes>)>),
    /// In a partition, after copies of the keys at `reads` were brought there.
    Gather {
        /// Where it writes.
        partition: Partition,
        /// The write.
        words: Vec<Bytes>,
        /// Which words name keys of other partitions that it reads.
        reads: Vec<usize>,
    },
    /// A key gets another name, in another partition.
    Rename {
        /// The old name.
        from: Bytes,
        /// The new name.
        to: Bytes,
    },
    /// An element goes from one list to another, in another partition.
    ListMove {
        /// The list it leaves.
        from: Bytes,
        /// The list it goes to.
        to: Bytes,
        /// Whether it leaves at the head.
        from_head: bool,
        /// Whether it arrives at the head.
        to_head: bool,
    },
    /// On every master of the target; the same twice is the same once.
    Everywhere(Vec<Bytes>),
    /// All keys of one database, or of all.
    Flush {
        /// `None`: of all.
        db: Option<u32>,
    },
    /// These keys are copied again from the source, because the write means nothing across partitions.
    Recopy(Vec<Bytes>),
    /// The same for keys that a write from one database to another changes, each with its database on the source.
    RecopyAcross(Vec<(u32, Bytes)>),
    /// A command that is not known: the source must be asked for its keys.
    Ask,
    /// It cannot be migrated.
    Refused(&'static str),
}

/// A write's use of its keys, which are given as word positions.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Use {
    /// One key that is written.
    One(usize),
    /// Several keys, each written independently.
    Each(Vec<usize>),
    /// A key that is written from others that are read.
    From(usize, Vec<usize>),
    /// Any other use.
    Other,
}

/// The route of a write on a target with these partitions.
pub(super) fn route(words: &[Bytes], db: u32, partitions: &Partitions) -> WriteRoute {
    let Some(name) = words.first().map(|name| name.to_ascii_uppercase()) else { return WriteRoute::Nothing };
    let name = name.as_slice();
    let word = |index: usize| words.get(index).cloned().unwrap_or_default();
    let is = |index: usize, text: &[u8]| words.get(index).is_some_and(|word| word.eq_ignore_ascii_case(text));
    match name {
        b"MULTI" => return WriteRoute::Begin,
        b"EXEC" => return WriteRoute::End,
        b"PUBLISH" | b"SPUBLISH" | b"PING" | b"REPLCONF" | b"SELECT" => return WriteRoute::Nothing,
        b"FLUSHALL" => return WriteRoute::Flush { db: None },
        b"FLUSHDB" => return WriteRoute::Flush { db: Some(db) },
        b"FUNCTION" | b"SCRIPT" => return WriteRoute::Everywhere(repeatable(words)),
        b"SWAPDB" => return WriteRoute::Refused("SWAPDB exchanges databases"),
        b"MIGRATE" => return WriteRoute::Nothing,
        _ => {}
    }
    if let Some(keys) = across(words, db) {
        return WriteRoute::RecopyAcross(keys);
    }
    let Some(keys) = used(name, words) else { return WriteRoute::Ask };
    let all: Vec<usize> = match &keys {
        Use::One(key) => vec![*key],
        Use::Each(keys) => keys.clone(),
        Use::From(to, from) => [&[*to], from.as_slice()].concat(),
        Use::Other => vec![1, 2],
    };
    if all.is_empty() || all.iter().any(|index| words.get(*index).is_none_or(|key| own(key))) {
        return if all.iter().all(|index| words.get(*index).is_some()) { WriteRoute::Nothing } else { WriteRoute::Ask };
    }
    let partition = |index: usize| partitions.of(&words[index]);
    let first = partition(all[0]);
    let mut as_it_is = words.to_vec();
    if name == b"RESTORE-ASKING" {
        as_it_is[0] = Bytes::from_static(b"RESTORE");
    }
    // Which of two times is later cannot be told while one of them is held.
    if name.starts_with(b"HPEXPIRE") && (is(3, b"GT") || is(3, b"LT")) {
        return WriteRoute::Recopy(vec![word(1)]);
    }
    // A key that a pattern names is in any partition.
    if partitions.cluster() && name == b"SORT" && reads_patterns(words) {
        return WriteRoute::Recopy(vec![word(all[0])]);
    }
    if all.iter().all(|index| partition(*index) == first) {
        return WriteRoute::Partition(first, as_it_is);
    }
    match (name, keys) {
        (b"DEL" | b"UNLINK", Use::Each(keys)) => {
            WriteRoute::Split(parts(&keys, partitions, words, &word(0), |index| vec![words[index].clone()]))
        }
        (b"MSET" | b"MSETNX", Use::Each(keys)) => {
            let mset = Bytes::from_static(b"MSET");
            WriteRoute::Split(parts(&keys, partitions, words, &mset, |index| {
                vec![words[index].clone(), word(index + 1)]
            }))
        }
        (b"RENAME" | b"RENAMENX", _) => WriteRoute::Rename { from: word(1), to: word(2) },
        (b"SMOVE", _) => WriteRoute::Split(vec![
            (partition(2), vec![Bytes::from_static(b"SADD"), word(2), word(3)]),
            (partition(1), vec![Bytes::from_static(b"SREM"), word(1), word(3)]),
        ]),
        (b"RPOPLPUSH" | b"BRPOPLPUSH", _) => {
            WriteRoute::ListMove { from: word(1), to: word(2), from_head: false, to_head: true }
        }
        (b"LMOVE" | b"BLMOVE", _) => {
            WriteRoute::ListMove { from: word(1), to: word(2), from_head: is(3, b"LEFT"), to_head: is(4, b"LEFT") }
        }
        (b"EVAL" | b"EVALSHA" | b"FCALL" | b"MSETEX", Use::Each(keys)) => {
            WriteRoute::Recopy(keys.into_iter().map(word).collect())
        }
        (_, Use::From(to, from)) => {
            let reads = from.into_iter().filter(|index| partition(*index) != partition(to)).collect();
            WriteRoute::Gather { partition: partition(to), words: as_it_is, reads }
        }
        (_, Use::One(_) | Use::Each(_) | Use::Other) => WriteRoute::Ask,
    }
}

/// The keys that a write from one database to another changes, with their databases: `MOVE key DB`, `COPY from to DB db`. It reads its
/// first key in its own database. `None`: it is no such write.
pub(super) fn across(words: &[Bytes], db: u32) -> Option<Vec<(u32, Bytes)>> {
    let number = |index: usize| std::str::from_utf8(words.get(index)?).ok()?.parse().ok();
    match words.first()?.to_ascii_uppercase().as_slice() {
        b"MOVE" => Some(vec![(db, words.get(1)?.clone()), (number(2)?, words[1].clone())]),
        b"COPY" => {
            let at = (3..words.len()).find(|index| words[*index].eq_ignore_ascii_case(b"DB"))?;
            Some(vec![(number(at + 1)?, words[2].clone())])
        }
        _ => None,
    }
}

/// Which words of a write name keys whose values it depends on, and which name keys that it writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Touched {
    /// Keys read, except those changed in place: only from these can a wrong value spread to another key.
    pub reads: Vec<Bytes>,
    /// Keys whose values may change.
    pub writes: Vec<Bytes>,
}

/// The keys that a write reads and writes; `None`: they are not known here, and a server must be asked.
pub(super) fn touched(words: &[Bytes]) -> Option<Touched> {
    let name = words.first()?.to_ascii_uppercase();
    let (reads, writes) = match used(&name, words)? {
        Use::One(key) => (Vec::new(), vec![key]),
        Use::Each(all) if matches!(name.as_slice(), b"EVAL" | b"EVALSHA" | b"FCALL") => (all.clone(), all),
        Use::Each(all) => (Vec::new(), all),
        Use::From(to, from) => (from, vec![to]),
        Use::Other => (vec![1, 2], vec![1, 2]),
    };
    let named = |of: Vec<usize>| of.into_iter().map(|index| words.get(index).cloned()).collect::<Option<Vec<_>>>();
    Some(Touched { reads: named(reads)?, writes: named(writes)? })
}

/// The route of a command that only the source knows, by the keys that it told.
pub(super) fn route_of_keys(words: &[Bytes], keys: Vec<Bytes>, partitions: &Partitions) -> WriteRoute {
    match keys.first().map(|key| partitions.of(key)) {
        None => WriteRoute::Refused("the source does not say which keys it writes"),
        Some(partition) if keys.iter().all(|key| partitions.of(key) == partition) => {
            WriteRoute::Partition(partition, words.to_vec())
        }
        Some(_) => WriteRoute::Recopy(keys),
    }
}

/// Libraries and scripts, in words that may be repeated.
fn repeatable(words: &[Bytes]) -> Vec<Bytes> {
    let mut words = words.to_vec();
    let is = |index: usize, text: &[u8]| words.get(index).is_some_and(|word: &Bytes| word.eq_ignore_ascii_case(text));
    if is(0, b"FUNCTION") && is(1, b"LOAD") && !is(2, b"REPLACE") {
        words.insert(2, Bytes::from_static(b"REPLACE"));
    } else if is(0, b"FUNCTION") && is(1, b"RESTORE") && words.len() == 3 {
        words.push(Bytes::from_static(b"REPLACE"));
    }
    words
}

/// One command for each partition, in the order in which its first key comes.
fn parts(
    keys: &[usize],
    partitions: &Partitions,
    words: &[Bytes],
    name: &Bytes,
    arguments: impl Fn(usize) -> Vec<Bytes>,
) -> Vec<(Partition, Vec<Bytes>)> {
    let mut parts: Vec<(Partition, Vec<Bytes>)> = Vec::new();
    let mut places = std::collections::BTreeMap::new();
    for index in keys {
        let partition = partitions.of(&words[*index]);
        let place = *places.entry(partition).or_insert_with(|| {
            parts.push((partition, vec![name.clone()]));
            parts.len() - 1
        });
        parts[place].1.extend(arguments(*index));
    }
    parts
}

fn reads_patterns(words: &[Bytes]) -> bool {
    let star = |index: usize| words.get(index).is_some_and(|word| word.contains(&b'*'));
    (2..words.len()).any(|index| {
        (words[index].eq_ignore_ascii_case(b"BY") || words[index].eq_ignore_ascii_case(b"GET")) && star(index + 1)
    })
}

/// The key usage of a write that a master sends. `None`: it is not known.
fn used(name: &[u8], words: &[Bytes]) -> Option<Use> {
    let keys = Keys::of(name)?;
    if let Keys::Range { first, last, .. } = keys
        && usize::try_from(last) == Ok(first)
    {
        return Some(Use::One(first));
    }
    let places = keys.places(words)?;
    Some(match (name, places.as_slice()) {
        (b"DEL" | b"UNLINK" | b"MSET" | b"MSETNX" | b"MSETEX" | b"EVAL" | b"EVALSHA" | b"FCALL", _) => {
            Use::Each(places)
        }
        (b"RENAME" | b"RENAMENX" | b"SMOVE" | b"RPOPLPUSH" | b"BRPOPLPUSH" | b"LMOVE" | b"BLMOVE", [_, _]) => {
            Use::Other
        }
        (b"COPY" | b"SORT" | b"GEORADIUS" | b"GEORADIUSBYMEMBER", [from, to]) => Use::From(*to, vec![*from]),
        (
            b"SUNIONSTORE" | b"SINTERSTORE" | b"SDIFFSTORE" | b"PFMERGE" | b"BITOP" | b"ZUNIONSTORE" | b"ZINTERSTORE"
            | b"ZDIFFSTORE" | b"ZRANGESTORE" | b"GEOSEARCHSTORE",
            [to, from @ ..],
        ) => Use::From(*to, from.to_vec()),
        (b"PFCOUNT", [one]) => Use::One(*one),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn words(text: &str) -> Vec<Bytes> {
        text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    fn line(words: &[Bytes]) -> String {
        words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect::<Vec<_>>().join(" ")
    }

    fn shown(route: &WriteRoute) -> String {
        match route {
            WriteRoute::Partition(_, words) => format!("as it is: {}", line(words)),
            WriteRoute::Split(parts) => {
                let parts: Vec<_> = parts.iter().map(|(_, words)| line(words)).collect();
                format!("split: {}", parts.join("; "))
            }
            WriteRoute::Gather { words, reads, .. } => format!("gather {reads:?}: {}", line(words)),
            WriteRoute::Recopy(keys) => format!("anew: {}", line(keys)),
            WriteRoute::Everywhere(words) => format!("everywhere: {}", line(words)),
            other => format!("{other:?}"),
        }
    }

    /// The keys that a write reads and those that it changes; other arguments count as neither.
    #[test]
    fn reads_and_writes() {
        for (write, reads, writes) in [
            ("INCR a", "", "a"),
            ("SET a 1", "", "a"),
            ("DEL a b", "", "a b"),
            ("MSET a 1 b 2", "", "a b"),
            ("ZUNIONSTORE a 2 b c WEIGHTS 1 2", "b c", "a"),
            ("PFMERGE a a b", "a b", "a"),
            ("COPY a b REPLACE", "a", "b"),
            ("RENAME a b", "a b", "a b"),
            ("SMOVE a b m", "a b", "a b"),
            ("EVAL x 2 a b 7", "a b", "a b"),
            ("XGROUP CREATE a g 0", "", "a"),
            ("GEORADIUSBYMEMBER a store 1 km STORE b", "a", "b"),
            ("SORT a BY store STORE b", "a", "b"),
            ("MSETEX 2 a 1 b 2 PXAT 9", "", "a b"),
        ] {
            let found = touched(&words(write)).unwrap();
            assert_eq!((line(&found.reads).as_str(), line(&found.writes).as_str()), (reads, writes), "{write}");
        }
        for write in ["NEW a", "RENAME a", "ZUNIONSTORE a 9 b"] {
            assert_eq!(touched(&words(write)), None, "{write}");
        }
    }

    /// a, b and c are in three slots.
    #[test]
    fn on_a_cluster() {
        let partitions = Partitions::new(true, "r");
        for (write, route_shown) in [
            ("SET a 1", "as it is: SET a 1"),
            ("restore-asking a 0 x", "as it is: RESTORE a 0 x"),
            ("DEL a", "as it is: DEL a"),
            ("DEL a b {a}x c", "split: DEL a {a}x; DEL b; DEL c"),
            ("MSET a 1 b 2 {b}c 3", "split: MSET a 1; MSET b 2 {b}c 3"),
            ("MSETNX a 1 b 2", "split: MSET a 1; MSET b 2"),
            ("MSET {a}1 1 {a}2 2", "as it is: MSET {a}1 1 {a}2 2"),
            ("SMOVE a b m", "split: SADD b m; SREM a m"),
            ("SUNIONSTORE a a b {a}c c", "gather [3, 5]: SUNIONSTORE a a b {a}c c"),
            ("BITOP AND a b c", "gather [3, 4]: BITOP AND a b c"),
            ("ZUNIONSTORE a 2 b c WEIGHTS 1 2", "gather [3, 4]: ZUNIONSTORE a 2 b c WEIGHTS 1 2"),
            ("ZUNIONSTORE a 9 b c", "Ask"),
            ("COPY a b REPLACE", "gather [1]: COPY a b REPLACE"),
            ("COPY a b DB 5", "RecopyAcross([(5, b\"b\")])"),
            ("COPY a b replace db 5", "RecopyAcross([(5, b\"b\")])"),
            ("MOVE a 5", "RecopyAcross([(3, b\"a\"), (5, b\"a\")])"),
            ("SORT a STORE b", "gather [1]: SORT a STORE b"),
            ("SORT a BY w_* STORE {a}b", "anew: {a}b"),
            ("SORT a BY store STORE b", "gather [1]: SORT a BY store STORE b"),
            ("GEORADIUS a 1 2 3 km STORE b", "gather [1]: GEORADIUS a 1 2 3 km STORE b"),
            ("GEORADIUSBYMEMBER a store 1 km STORE b", "gather [1]: GEORADIUSBYMEMBER a store 1 km STORE b"),
            ("MSETEX 2 a 1 b 2 PXAT 9", "anew: a b"),
            ("RENAME a b", "Rename { from: b\"a\", to: b\"b\" }"),
            ("RENAME {a}a {a}b", "as it is: RENAME {a}a {a}b"),
            ("LMOVE a b LEFT RIGHT", "ListMove { from: b\"a\", to: b\"b\", from_head: true, to_head: false }"),
            ("RPOPLPUSH a b", "ListMove { from: b\"a\", to: b\"b\", from_head: false, to_head: true }"),
            ("EVALSHA ff 2 a b", "anew: a b"),
            ("EVAL code 0", "Nothing"),
            ("FLUSHALL", "Flush { db: None }"),
            ("FLUSHDB ASYNC", "Flush { db: Some(3) }"),
            ("FUNCTION LOAD code", "everywhere: FUNCTION LOAD REPLACE code"),
            ("FUNCTION DELETE lib", "everywhere: FUNCTION DELETE lib"),
            ("PUBLISH a b", "Nothing"),
            ("SET regrow:migrate:r:{0}:m0 5", "Nothing"),
            ("SWAPDB 0 1", "Refused(\"SWAPDB exchanges databases\")"),
            ("JSON.SET a $ 1", "Ask"),
            ("XGROUP CREATE a g $", "as it is: XGROUP CREATE a g $"),
            ("HPEXPIREAT a 5 NX FIELDS 1 f", "as it is: HPEXPIREAT a 5 NX FIELDS 1 f"),
            ("HPEXPIREAT a 5 GT FIELDS 1 f", "anew: a"),
        ] {
            assert_eq!(shown(&route(&words(write), 3, &partitions)), route_shown, "{write}");
        }
    }

    /// One server executes all as it is.
    #[test]
    fn on_one_server() {
        let partitions = Partitions::new(false, "r");
        for write in [
            "DEL a b",
            "MSET a 1 b 2",
            "SUNIONSTORE a b c",
            "RENAME a b",
            "LMOVE a b LEFT LEFT",
            "SORT a BY w_* STORE b",
        ] {
            assert_eq!(route(&words(write), 0, &partitions), WriteRoute::Partition(0, words(write)));
        }
    }

    proptest! {
        /// Nothing a master sends makes it panic, and parts are in the partitions of their keys.
        #[test]
        fn any_words(list in prop::collection::vec(prop::sample::select(vec![
            "DEL", "MSET", "SMOVE", "BITOP", "ZUNIONSTORE", "SORT", "STORE", "EVAL", "COPY", "LMOVE", "GEORADIUS", "a", "b", "2", "",
        ]), 1..8)) {
            static LANES: std::sync::LazyLock<Partitions> = std::sync::LazyLock::new(|| Partitions::new(true, "r"));
            let partitions = &*LANES;
            let list: Vec<Bytes> = list.iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
            if let WriteRoute::Split(parts) = route(&list, 0, partitions) {
                prop_assert!(parts.iter().all(|(partition, words)| partitions.of(&words[1]) == *partition));
            }
        }
    }
}
