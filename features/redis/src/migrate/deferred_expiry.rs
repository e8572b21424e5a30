//! Expiries on the target while a migration runs.
//!
//! A target that expired keys by its own clock would lose keys whose expiry is renewed on the source: the renewal may arrive
//! after the key is gone. A replica avoids this because it never expires keys; it waits for its master's `DEL`. A master cannot
//! be told to wait. So each expiry is written *deferred*: [`DEFERRAL_MS`] later than it is. The source's `DEL` removes the key in
//! time, and at the end every deferred expiry is set to its actual time. A deferred expiry is recognised by its size, so nothing
//! else has to be stored. Expiries of single fields of a hash are deferred by less ([`FIELD_DEFERRAL_MS`]).

use bytes::Bytes;

/// How much later a deferred expiry is: 142,808 years. No real expiry is so late, and Redis takes it.
pub(super) const DEFERRAL_MS: u64 = 1 << 52;

/// The deferred form of an expiry, in milliseconds since 1970. One that is as late as a deferred one is left as it is.
pub(super) fn defer(at_ms: u64) -> u64 {
    if at_ms < DEFERRAL_MS { at_ms + DEFERRAL_MS } else { at_ms }
}

/// The expiry that is meant, deferred or not.
pub(super) fn actual_expiry(at_ms: u64) -> u64 {
    if (DEFERRAL_MS..2 * DEFERRAL_MS).contains(&at_ms) { at_ms - DEFERRAL_MS } else { at_ms }
}

/// Whether an expiry is in its deferred form.
pub(super) fn is_deferred(at_ms: u64) -> bool {
    actual_expiry(at_ms) != at_ms
}

/// How much later the deferred expiry of a hash's field is: 1,114 years. Redis keeps those in 46 bits.
pub(super) const FIELD_DEFERRAL_MS: u64 = 1 << 45;

/// The deferred form of a field's expiry, in milliseconds since 1970. One that is as late as a deferred one is left as it is.
pub(crate) fn defer_field(at_ms: u64) -> u64 {
    if at_ms < FIELD_DEFERRAL_MS { at_ms + FIELD_DEFERRAL_MS } else { at_ms }
}

/// The expiry of a field that is meant, deferred or not.
pub(crate) fn actual_field_expiry(at_ms: u64) -> u64 {
    if (FIELD_DEFERRAL_MS..2 * FIELD_DEFERRAL_MS).contains(&at_ms) { at_ms - FIELD_DEFERRAL_MS } else { at_ms }
}

/// Whether the expiry in a write of the stream is of fields of a hash.
pub(super) fn of_fields(words: &[Bytes]) -> bool {
    let is = |name: &&[u8]| words[0].eq_ignore_ascii_case(name);
    !words.is_empty() && [&b"HPEXPIREAT"[..], b"HSETEX", b"HGETEX"].iter().any(is)
}

/// A write of the stream with every relative expiry made absolute, as seen at `now_ms`: servers before 7.0 send `EXPIRE key
/// 10`, which would mean something else later. Conditions of the `EXPIRE` family are dropped, because a master sends only
/// what it has executed.
pub(super) fn absolute(mut words: Vec<Bytes>, now_ms: u64) -> Vec<Bytes> {
    let Some(name) = words.first().map(|name| name.to_ascii_uppercase()) else { return words };
    let at = |text: Option<&Bytes>, unit: u64, relative: bool| -> Option<Bytes> {
        let value: i64 = std::str::from_utf8(text?).ok()?.parse().ok()?;
        let base = if relative { i64::try_from(now_ms).ok()? } else { 0 };
        let at = value.checked_mul(i64::try_from(unit).ok()?)?.checked_add(base)?;
        Some(Bytes::from(at.to_string()))
    };
    let family = |words: Vec<Bytes>, unit, relative| match at(words.get(2), unit, relative) {
        Some(at) => vec![Bytes::from_static(b"PEXPIREAT"), words[1].clone(), at],
        None => words,
    };
    match name.as_slice() {
        b"EXPIRE" => family(words, 1000, true),
        b"PEXPIRE" => family(words, 1, true),
        b"EXPIREAT" => family(words, 1000, false),
        b"PEXPIREAT" => family(words, 1, false),
        b"HEXPIRE" | b"HPEXPIRE" | b"HEXPIREAT" | b"HPEXPIREAT" => {
            let unit = if name.starts_with(b"HP") { 1 } else { 1000 };
            if let Some(at) = at(words.get(2), unit, !name.ends_with(b"AT")) {
                (words[0], words[2]) = (Bytes::from_static(b"HPEXPIREAT"), at);
            }
            words
        }
        b"SETEX" | b"PSETEX" if words.len() == 4 => {
            match at(words.get(2), if name == b"SETEX" { 1000 } else { 1 }, true) {
                Some(at) => {
                    let (set, pxat) = (Bytes::from_static(b"SET"), Bytes::from_static(b"PXAT"));
                    vec![set, words[1].clone(), words[3].clone(), pxat, at]
                }
                None => words,
            }
        }
        b"SET" | b"GETEX" | b"HSETEX" | b"HGETEX" | b"MSETEX" => {
            for index in first_option(&name, &words)..words.len() {
                if name[0] == b'H' && words[index].eq_ignore_ascii_case(b"FIELDS") {
                    break;
                }
                let form = match words[index].to_ascii_uppercase().as_slice() {
                    b"EX" => (1000, true),
                    b"PX" => (1, true),
                    b"EXAT" => (1000, false),
                    _ => continue,
                };
                if let Some(at) = at(words.get(index + 1), form.0, form.1) {
                    words[index] = Bytes::from_static(b"PXAT");
                    words[index + 1] = at;
                }
                break;
            }
            words
        }
        b"RESTORE" | b"RESTORE-ASKING" => {
            let has =
                |words: &[Bytes], option: &[u8]| words.iter().skip(4).any(|word| word.eq_ignore_ascii_case(option));
            if words.get(2).is_some_and(|ttl| ttl.as_ref() != b"0")
                && !has(&words, b"ABSTTL")
                && let Some(at) = at(words.get(2), 1, true)
            {
                words[2] = at;
                words.push(Bytes::from_static(b"ABSTTL"));
            }
            words
        }
        _ => words,
    }
}

/// Where the options of a write that may have an expiry among them begin.
fn first_option(name: &[u8], words: &[Bytes]) -> usize {
    match name {
        b"SET" => 3,
        // MSETEX count key value …
        b"MSETEX" => {
            let count = words.get(1).and_then(|count| std::str::from_utf8(count).ok()?.parse::<usize>().ok());
            count.and_then(|count| count.checked_mul(2)?.checked_add(2)).unwrap_or(words.len())
        }
        _ => 2,
    }
}

/// Which word of a write of the stream, made absolute before, is its expiry.
fn place(words: &[Bytes]) -> Option<usize> {
    match words.first()?.to_ascii_uppercase().as_slice() {
        b"PEXPIREAT" | b"HPEXPIREAT" => Some(2),
        name @ (b"SET" | b"GETEX" | b"MSETEX" | b"HSETEX" | b"HGETEX") => {
            let first = first_option(name, words);
            let fields = |word: &&Bytes| name[0] == b'H' && word.eq_ignore_ascii_case(b"FIELDS");
            let mut options = words.iter().skip(first).take_while(|word| !fields(word));
            options.position(|word| word.eq_ignore_ascii_case(b"PXAT")).map(|found| found + first + 1)
        }
        b"RESTORE" | b"RESTORE-ASKING" if words.get(2).is_some_and(|ttl| ttl.as_ref() != b"0") => Some(2),
        _ => None,
    }
}

/// Whether a write of the stream, made absolute before, has an expiry.
pub(super) fn has_expiry(words: &[Bytes]) -> bool {
    place(words).is_some()
}

/// A write of the stream, made absolute before, with its expiry put through `change`.
pub(super) fn with_expiry(words: &mut [Bytes], change: impl Fn(u64) -> u64) {
    if let Some(word) = place(words).and_then(|index| words.get_mut(index))
        && let Some(at) = std::str::from_utf8(word).ok().and_then(|text| text.parse::<i64>().ok())
    {
        *word = Bytes::from(change(u64::try_from(at).unwrap_or(0)).to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn words(text: &str) -> Vec<Bytes> {
        text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    fn text(words: &[Bytes]) -> String {
        words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect::<Vec<_>>().join(" ")
    }

    /// Every form in which a master of any version tells an expiry.
    #[test]
    fn forms() {
        for (sent, absolute_form, held) in [
            ("EXPIRE k 10", "PEXPIREAT k 11000", "PEXPIREAT k 4503599627381496"),
            ("pexpire k 10", "PEXPIREAT k 1010", "PEXPIREAT k 4503599627371506"),
            ("EXPIREAT k 10", "PEXPIREAT k 10000", "PEXPIREAT k 4503599627380496"),
            ("PEXPIREAT k 10 GT", "PEXPIREAT k 10", "PEXPIREAT k 4503599627370506"),
            ("PEXPIREAT k -5", "PEXPIREAT k -5", "PEXPIREAT k 4503599627370496"),
            ("SETEX k 10 v", "SET k v PXAT 11000", "SET k v PXAT 4503599627381496"),
            ("PSETEX k 10 v", "SET k v PXAT 1010", "SET k v PXAT 4503599627371506"),
            ("SET k EX", "SET k EX", "SET k EX"),
            ("SET k v KEEPTTL", "SET k v KEEPTTL", "SET k v KEEPTTL"),
            ("SET k PX PX 10", "SET k PX PXAT 1010", "SET k PX PXAT 4503599627371506"),
            ("SET k v EXAT 10", "SET k v PXAT 10000", "SET k v PXAT 4503599627380496"),
            ("SET k v pxat 10", "SET k v pxat 10", "SET k v pxat 4503599627370506"),
            ("GETEX k EX 1", "GETEX k PXAT 2000", "GETEX k PXAT 4503599627372496"),
            (
                "RESTORE k 10 x REPLACE",
                "RESTORE k 1010 x REPLACE ABSTTL",
                "RESTORE k 4503599627371506 x REPLACE ABSTTL",
            ),
            ("RESTORE k 0 x", "RESTORE k 0 x", "RESTORE k 0 x"),
            ("RESTORE k 10 x ABSTTL", "RESTORE k 10 x ABSTTL", "RESTORE k 4503599627370506 x ABSTTL"),
            ("INCR k", "INCR k", "INCR k"),
            ("MSETEX 1 k PX EX 1", "MSETEX 1 k PX PXAT 2000", "MSETEX 1 k PX PXAT 4503599627372496"),
            ("MSETEX 9 k v", "MSETEX 9 k v", "MSETEX 9 k v"),
            (
                "HEXPIRE k 1 NX FIELDS 1 f",
                "HPEXPIREAT k 2000 NX FIELDS 1 f",
                "HPEXPIREAT k 35184372090832 NX FIELDS 1 f",
            ),
            ("HPEXPIREAT k 10 FIELDS 1 f", "HPEXPIREAT k 10 FIELDS 1 f", "HPEXPIREAT k 35184372088842 FIELDS 1 f"),
            (
                "HSETEX k FNX EX 1 FIELDS 1 PXAT 5",
                "HSETEX k FNX PXAT 2000 FIELDS 1 PXAT 5",
                "HSETEX k FNX PXAT 35184372090832 FIELDS 1 PXAT 5",
            ),
            ("HSETEX k KEEPTTL FIELDS 1 EX 5", "HSETEX k KEEPTTL FIELDS 1 EX 5", "HSETEX k KEEPTTL FIELDS 1 EX 5"),
            ("EXPIRE", "EXPIRE", "EXPIRE"),
        ] {
            let mut found = absolute(words(sent), 1000);
            assert_eq!(text(&found), absolute_form, "{sent}");
            let of_fields = of_fields(&found);
            with_expiry(&mut found, if of_fields { defer_field } else { defer });
            assert_eq!(text(&found), held, "{sent}");
        }
    }

    proptest! {
        /// A deferred expiry is recognised and can be restored; deferring is idempotent.
        #[test]
        fn deferred_and_restored(at in 0u64..1 << 51) {
            prop_assert_eq!(actual_expiry(defer(at)), at);
            prop_assert_eq!(defer(defer(at)), defer(at));
            prop_assert!(is_deferred(defer(at)) && !is_deferred(at));
            let field = at >> 7;
            prop_assert_eq!((actual_field_expiry(defer_field(field)), actual_field_expiry(field)), (field, field));
        }
    }
}
