//! Secrets in what programs print, in whatever form they print them.
//!
//! A program shows a value as JSON, quoted for a shell, escaped in a URL or in HTML, or broken into lines. So text and
//! secrets are compared without what these forms add: escapes are read, as often as they were made; quotes, backslashes and
//! white space are left out. A secret in base64 is looked for as well, wherever in the encoded text it begins.

use super::{finder::Finder, json, parts::parts};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use regrow_text::Secret;
use std::collections::BTreeSet;
use std::ops::Range;

/// The replacement for a secret.
const MASK: &str = "***";

/// Shortest secret that is masked in output: a shorter one would mask everything.
const SECRET_BYTES_MIN: usize = 4;

/// Shortest reduced form of a secret that is looked for.
const MASK_FORM_BYTES_MIN: usize = 4;

/// A shorter secret is not looked for across spaces: two words beside each other may be it by chance.
const MASK_LOOSE_BYTES_MIN: usize = 8;

/// Longest secret whose base64 is masked too.
const SECRET_BASE64_BYTES_MAX: usize = 8 << 10;

/// Finds secrets.
pub struct Mask {
    /// The secrets as they are.
    plain: Finder<String>,
    /// The same and their base64, reduced to what every form has.
    forms: Finder<Pattern>,
}

/// A reduced secret.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Pattern {
    text: Vec<u8>,
    /// So short that two words beside each other may be it by chance.
    is_short: bool,
}

impl AsRef<[u8]> for Pattern {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

/// The secrets found in a text.
pub struct SecretRanges {
    /// Where secrets are; sorted, and apart from each other.
    ranges: Vec<Range<usize>>,
    /// Where the beginning of a secret begins that the text ends with; and whether it is most of that secret.
    begun: Option<(usize, bool)>,
}

impl SecretRanges {
    /// Where a text that goes on can be cut without cutting a secret in two; `None`: at its end.
    pub(crate) fn safe_end(&self) -> Option<usize> {
        let (begun, _) = self.begun?;
        Some(self.ranges.iter().find(|range| range.contains(&begun)).map_or(begun, |range| range.start))
    }

    /// Whether the text ends in the middle of what may be a secret.
    pub fn may_go_on(&self) -> bool {
        self.begun.is_some()
    }
}

impl std::fmt::Debug for Mask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mask").finish_non_exhaustive()
    }
}

impl Mask {
    /// A mask that hides these secrets.
    pub fn new<'a>(secrets: impl IntoIterator<Item = &'a Secret>) -> Mask {
        let (mut plain, mut patterns) = (BTreeSet::<String>::new(), BTreeSet::new());
        for value in secrets.into_iter().map(Secret::expose) {
            for part in parts(value).iter().map(|part| part.trim()).filter(|part| part.len() >= SECRET_BYTES_MIN) {
                plain.insert(part.to_owned());
                if !part.is_ascii() {
                    plain.extend(escaped(part));
                }
                let text: Vec<u8> = reduced(part.as_bytes()).iter().map(|unit| unit.byte).collect();
                let is_short = text.len() < MASK_LOOSE_BYTES_MIN && !part.contains(is_blank);
                patterns.insert(Pattern { text, is_short });
            }
            if (SECRET_BYTES_MIN..=SECRET_BASE64_BYTES_MAX).contains(&value.len()) {
                patterns.extend(encoded(value).map(|text| Pattern { text, is_short: false }));
            }
        }
        patterns.retain(|pattern| pattern.text.len() >= MASK_FORM_BYTES_MIN);
        Mask { plain: Finder::new(plain), forms: Finder::new(patterns) }
    }

    /// Whether there is nothing to look for.
    pub fn is_idle(&self) -> bool {
        self.plain.patterns.is_empty()
    }

    /// A text without secrets.
    pub fn masked(&self, text: String) -> String {
        if self.is_idle() { text } else { self.whole(text.as_bytes()).masked(text, false) }
    }

    /// A quick test for most lines: ASCII without escapes and colours, and with no secret. `false` says nothing.
    pub(crate) fn is_surely_clean(&self, text: &[u8]) -> bool {
        // Both loops are without branches, for speed.
        let is_special = |byte: u8| (byte == b'%') | (byte == b'&') | (byte == b'\\') | (byte == 0x1b) | (byte >= WIDE);
        if text.iter().fold(false, |found, byte| found | is_special(*byte)) {
            return false;
        }
        let (mut bytes, mut length) = (text.to_vec(), 0);
        for byte in text {
            bytes[length] = *byte;
            length += usize::from(!is_left_out(*byte));
        }
        !self.plain.may_match(text) && !self.forms.may_match(&bytes[..length])
    }

    /// Whether there is a secret in it.
    pub fn is_in(&self, bytes: &[u8]) -> bool {
        // In pieces, which overlap by more than any form of a secret takes.
        let longest = self.forms.patterns.iter().map(|pattern| pattern.text.len()).max().unwrap_or(0);
        let overlap = 16 * longest;
        let mut rest = bytes;
        loop {
            let piece = &rest[..rest.len().min(PIECE_BYTES + overlap)];
            if !self.is_idle() && !self.whole(piece).ranges.is_empty() {
                return true;
            }
            if piece.len() == rest.len() {
                return false;
            }
            rest = &rest[PIECE_BYTES..];
        }
    }

    /// Looks for secrets, and for the beginning of one at the end of the text.
    pub fn look(&self, text: &[u8]) -> SecretRanges {
        let (units, bytes) = reduced_with_bytes(text);
        let begun = self.forms.patterns.iter().filter_map(|pattern| {
            let longest = bytes.len().min(pattern.text.len().saturating_sub(1));
            let begun = (1..=longest).rev().find(|length| bytes.ends_with(&pattern.text[..*length]))?;
            let is_most = begun >= SECRET_BYTES_MIN && 2 * begun >= pattern.text.len();
            Some((units[bytes.len() - begun].from, is_most))
        });
        let begun = begun.min_by_key(|(from, is_most)| (!is_most, *from));
        SecretRanges { ranges: self.ranges(text, &units, &bytes), begun }
    }

    /// Looks only for whole secrets. Unlike the search for beginnings, its cost does not grow with their number.
    fn whole(&self, text: &[u8]) -> SecretRanges {
        let (units, bytes) = reduced_with_bytes(text);
        SecretRanges { ranges: self.ranges(text, &units, &bytes), begun: None }
    }

    fn ranges(&self, text: &[u8], units: &[Unit], bytes: &[u8]) -> Vec<Range<usize>> {
        let mut ranges: Vec<Range<usize>> = self.plain.find(text).iter().map(|found| found.range()).collect();
        for found in self.forms.find(bytes) {
            let range = units[found.start()].from..units[found.end() - 1].to;
            let by_chance = self.forms.patterns[found.pattern()].is_short
                && text[range.clone()].iter().any(|byte| is_blank(char::from(*byte)));
            if !by_chance {
                ranges.push(range);
            }
        }
        ranges.sort_by_key(|range| range.start);
        let mut apart: Vec<Range<usize>> = Vec::with_capacity(ranges.len());
        for range in ranges {
            match apart.last_mut().filter(|last| range.start <= last.end) {
                Some(last) => last.end = last.end.max(range.end),
                None => apart.push(range),
            }
        }
        apart
    }
}

/// Bytes looked at in one go.
const PIECE_BYTES: usize = 256 << 10;

impl SecretRanges {
    /// The text without what was found, with as many lines as before. `is_cut`: what follows is not known, so most of a
    /// secret at its end counts as one.
    pub fn masked(mut self, text: String, is_cut: bool) -> String {
        if is_cut
            && let Some((_, true)) = self.begun
            && let Some(from) = self.safe_end()
        {
            self.ranges.retain(|range| range.end <= from);
            self.ranges.push(from..text.len());
        }
        if self.ranges.is_empty() {
            return text;
        }
        if let Some(document) = json::masked(&text, &self.ranges, MASK) {
            return document;
        }
        let (text, mut out, mut at) = (text.as_bytes(), Vec::with_capacity(text.len()), 0);
        for range in self.ranges {
            out.extend_from_slice(&text[at..range.start]);
            let lines = text[range.clone()].iter().filter(|byte| **byte == b'\n').count();
            out.extend_from_slice(MASK.as_bytes());
            out.extend(std::iter::repeat_n(format!("\n{MASK}"), lines).flat_map(String::into_bytes));
            at = range.end;
        }
        out.extend_from_slice(&text[at..]);
        String::from_utf8_lossy(&out).into_owned()
    }
}

/// A byte that every form of a text has, and where it stands in this one.
#[derive(Clone, Copy)]
struct Unit {
    byte: u8,
    from: usize,
    to: usize,
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '+')
}

fn is_left_out(byte: u8) -> bool {
    matches!(byte, b'"' | b'\'' | b'+' | b' ' | b'\t' | b'\n' | b'\x0c' | b'\r')
}

/// The placeholder for a run of non-ASCII characters of any length: programs write each of them as a character, as
/// several bytes, or as a sign that it cannot be shown.
const WIDE: u8 = 0x80;

/// A text without colours, quotes, backslashes, white space and `+` (a space in a form), its escapes read.
fn reduced(text: &[u8]) -> Vec<Unit> {
    let mut units: Vec<Unit> = Vec::with_capacity(text.len());
    let (mut is_colour, has_escapes) = (false, text.iter().any(|byte| matches!(byte, b'%' | b'&' | b'\\')));
    for (at, byte) in text.iter().enumerate() {
        match byte {
            0x1b => is_colour = true,
            b'[' | b';' | b'0'..=b'9' if is_colour => {}
            b'm' | b'K' if is_colour => is_colour = false,
            _ => {
                is_colour = false;
                let unit = Unit { byte: *byte, from: at, to: at + 1 };
                if has_escapes || !byte.is_ascii_alphanumeric() { push(&mut units, unit) } else { units.push(unit) }
            }
        }
    }
    units.retain(|unit| unit.byte != b'\\');
    units
}

fn reduced_with_bytes(text: &[u8]) -> (Vec<Unit>, Vec<u8>) {
    let units = reduced(text);
    let bytes = units.iter().map(|unit| unit.byte).collect();
    (units, bytes)
}

/// Adds a byte; an escape that it completes is read, and may complete another.
fn push(units: &mut Vec<Unit>, unit: Unit) {
    let escaped = units.last().is_some_and(|last| last.byte == b'\\');
    match unit.byte {
        // However often it was escaped, it is one.
        b'\\' if escaped => return,
        b'"' | b'\'' | b'+' | b'n' | b'r' | b't' if escaped => {
            units.pop();
            return;
        }
        byte if is_left_out(byte) => return,
        WIDE.. => match units.last_mut().filter(|last| last.byte == WIDE) {
            Some(last) => last.to = unit.to,
            None => units.push(Unit { byte: WIDE, ..unit }),
        },
        _ => units.push(unit),
    }
    if let Some((length, code)) = escape(units) {
        let from = units[units.len() - length].from;
        units.truncate(units.len() - length);
        let byte = u8::try_from(code).ok().filter(u8::is_ascii).unwrap_or(WIDE);
        push(units, Unit { byte, from, to: unit.to });
    }
}

/// An escape that the units end with: how many they are, and the code of the character or byte.
fn escape(units: &[Unit]) -> Option<(usize, u32)> {
    let last = units.last()?.byte;
    let tail = |length: usize| units.len().checked_sub(length).map(|from| &units[from..]);
    if last == b';' {
        let length = units.iter().rev().take(ENTITY_BYTES_MAX).position(|unit| unit.byte == b'&')? + 1;
        let name: Vec<u8> = tail(length)?[1..length - 1].iter().map(|unit| unit.byte).collect();
        let number = |digits, radix| u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok();
        let code = match name.as_slice() {
            b"quot" => '"'.into(),
            b"apos" => '\''.into(),
            b"amp" => '&'.into(),
            b"lt" => '<'.into(),
            b"gt" => '>'.into(),
            [b'#', b'x' | b'X', digits @ ..] => number(digits, 16)?,
            [b'#', digits @ ..] => number(digits, 10)?,
            _ => return None,
        };
        return Some((length, code));
    }
    if !last.is_ascii_hexdigit() {
        return None;
    }
    // With how many digits of which radix each goes on.
    const ESCAPES: [(&[u8], usize, u32); 5] =
        [(b"%", 2, 16), (b"\\x", 2, 16), (b"\\", 3, 8), (b"\\u", 4, 16), (b"\\U", 8, 16)];
    ESCAPES.iter().find_map(|(mark, digits, radix)| {
        let length = mark.len() + digits;
        let (begin, digits) = tail(length)?.split_at(mark.len());
        if !begin.iter().map(|unit| unit.byte).eq(mark.iter().copied()) {
            return None;
        }
        let digit = |unit: &Unit| char::from(unit.byte).to_digit(*radix);
        Some((length, digits.iter().try_fold(0, |sum, unit| Some(sum * radix + digit(unit)?))?))
    })
}

/// A text beyond ASCII as JSON and URLs have it: reduced, nothing is left of it to be known by.
fn escaped(text: &str) -> [String; 2] {
    let json = text.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    });
    let url =
        text.bytes().map(|byte| if byte.is_ascii() { char::from(byte).to_string() } else { format!("%{byte:02X}") });
    [json.collect(), url.collect()]
}

/// Longest entity of HTML that is read: `&#x1F600;`.
const ENTITY_BYTES_MAX: usize = 10;

/// The base64 forms of a text inside another text: it may begin at any of the three bytes of a group.
fn encoded(text: &str) -> impl Iterator<Item = Vec<u8>> {
    (0..3_usize).flat_map(move |before| {
        let bytes = [&[0; 2][..before], text.as_bytes()].concat();
        // Letters that hold nothing but the text.
        let own = (8 * before).div_ceil(6)..8 * bytes.len() / 6;
        [STANDARD_NO_PAD.encode(&bytes), URL_SAFE_NO_PAD.encode(&bytes)]
            .map(|encoded| reduced(&encoded.as_bytes()[own.clone()]).iter().map(|unit| unit.byte).collect())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mask(secrets: &[&str]) -> Mask {
        let named = secrets.iter().enumerate().map(|(at, secret)| (at.to_string(), Secret::new(*secret)));
        Mask::new(named.collect::<std::collections::BTreeMap<_, _>>().values())
    }

    /// Shows each form in which programs print a value: `SECRET` stands for it in the text around.
    #[test]
    fn forms() {
        let odd = r#"tr0ub4'dor"\9 & <hid/den>ü😀"#;
        for shown in [
            odd,
            // JSON by Rust, Go and Python, and JSON in JSON.
            r#"tr0ub4'dor\"\\9 & <hid/den>ü😀"#,
            r#"tr0ub4'dor\"\\9 \u0026 \u003chid\/den\u003eü😀"#,
            r#"tr0ub4'dor\"\\9 & <hid/den>\u00fc\ud83d\ude00"#,
            r#"tr0ub4'dor\\\"\\\\9 & <hid/den>\\u00fc\\ud83d\\ude00"#,
            // Python's repr of text and of bytes.
            r#"tr0ub4\'dor"\\9 & <hid/den>\xfc\U0001f600"#,
            r#"tr0ub4\'dor"\\9 & <hid/den>\xc3\xbc\xf0\x9f\x98\x80"#,
            // Shells: quoted by Python, by bash, by `printf %q`, and with octal digits.
            r#"'tr0ub4'"'"'dor"\9 & <hid/den>ü😀'"#,
            r#"'tr0ub4'\''dor"\9 & <hid/den>ü😀'"#,
            r#"tr0ub4\'dor\"\\9\ \&\ \<hid/den\>ü😀"#,
            r#"$'tr0ub4\'dor"\\9 & <hid/den>\303\274\360\237\230\200'"#,
            // URLs, in a form and in a path; twice.
            "tr0ub4%27dor%22%5C9+%26+%3Chid%2Fden%3E%C3%BC%F0%9F%98%80",
            "tr0ub4'dor%22%5c9%20&%20%3chid/den%3e%c3%bc%f0%9f%98%80",
            "tr0ub4%2527dor%2522%255C9%2520%2526%2520%253Chid%252Fden%253E%25C3%25BC%25F0%259F%2598%2580",
            // Latin-1, and what becomes of it.
            "tr0ub4'dor\"\\9 & <hid/den>\u{fffd}\u{fffd}",
            "tr0ub4&#39;dor&quot;\\9 &amp; &lt;hid/den&gt;ü&#x1F600;",
            // YAML folds at a space, `fold` anywhere.
            "tr0ub4'dor\"\\9\n    & <hid/den>ü😀",
            "tr0ub\n4'dor\"\\9 & <h\nid/den>ü😀",
        ] {
            let out = mask(&[odd]).masked(format!("a: {shown}, b"));
            let (head, tail) = (out.starts_with("a: "), out.ends_with(", b"));
            assert!(head && tail && !out.contains("dor") && !out.contains("hid"), "{shown}: {out}");
        }
    }

    #[test]
    fn a_field_of_a_json_secret_in_colour() {
        let mask = mask(&[r#"{"type": "user", "key": "Tr0ub4dor-xyz"}"#]);
        assert_eq!(mask.masked("user Tr0\x1b[01;31m\x1b[Kub4\x1b[mdor-xyz".to_owned()), "user ***");
    }

    #[test]
    fn the_parts_that_programs_take_out_of_a_secret() {
        let mask = mask(&["postgres://app:p%40ss-77@db/shop", "MODE=live\nexport TOKEN='tulip-Harbour-7391'\n"]);
        assert_eq!(mask.masked("app:p@ss-77 at db".into()), "app:*** at db");
        assert_eq!(mask.masked("live with tulip-Harbour-7391".into()), "live with ***");
    }

    #[test]
    fn the_quick_test_passes_nothing_that_would_be_masked() {
        let mask = mask(&["swordfish", "a b c"]);
        assert!(mask.is_surely_clean(br#"{"sword": "fish"}"#));
        let forms = ["a b c", "c3dvcmRmaXNo", "sword%66ish", "sword&#102;ish", "sword\x1b[mfish"].map(String::from);
        for text in (0..=255).map(|byte: u8| format!("sword{}fish", char::from(byte))).chain(forms) {
            assert!(!mask.is_surely_clean(text.as_bytes()) || mask.masked(text.clone()) == text, "{text:?}");
        }
    }

    #[test]
    fn json_stays_valid() {
        let mask = mask(&["false", "5432", "n3wpass", r#"{"user": "app", "pin": 7}"#]);
        for (line, expected) in [
            (r#"{"cached": false, "port":5432}"#, r#"{"cached": "***", "port":"***"}"#),
            (r#"[154321, -0.5432e3, "a 5432\"b"]"#, r#"["***", "***", "a ***\"b"]"#),
            (r#"{"in": "user\n3wpass"}"#, r#"{"in": "user***"}"#),
            (r#"{"login": {"user": "app", "pin": 7}, "n": 1}"#, r#"{"login": {"***": "***", "***": "***"}, "n": 1}"#),
            ("cached: false", "cached: ***"),
        ] {
            assert_eq!(mask.masked(line.into()), expected);
        }
    }

    /// Shows a secret that has nothing of ASCII.
    #[test]
    fn beyond_ascii() {
        let mask = mask(&["пароль"]);
        for shown in ["пароль", r"\u043f\u0430\u0440\u043e\u043b\u044c", "%D0%BF%D0%B0%D1%80%D0%BE%D0%BB%D1%8C"] {
            assert_eq!(mask.masked(format!("мой {shown}!")), "мой ***!");
        }
        assert_eq!(mask.masked("мой привет".into()), "мой привет");
    }

    /// Shows base64 of a secret, alone and in the middle of something, and broken into lines.
    #[test]
    fn base64() {
        let mask = mask(&["hunter2-is-long"]);
        for around in ["", "x", "xy", "user:"] {
            let text = STANDARD_NO_PAD.encode(format!("{around}hunter2-is-long\n"));
            let out = mask.masked(format!("Basic {text}"));
            assert!(out.contains(MASK) && out.len() < "Basic ".len() + 3 + 12, "{out}");
            let (one, other) = text.split_at(9);
            assert!(!mask.masked(format!("{one}\n{other}")).contains(&other[..6]));
        }
    }

    /// Shows what stays: other texts, words that are a short secret only together, and the lines.
    #[test]
    fn what_stays() {
        let all = mask(&["test", "n3wpass", "ab", "-----BEGIN\nMIIabcdef\n-----END\n"]);
        assert_eq!(all.masked("cat estimates; ab".into()), "cat estimates; ab");
        assert_eq!(all.masked("the latest".into()), "the la***");
        assert_eq!(all.masked(r"user\n3wpass 50%n3wpass".into()), r"user\*** 50%***");
        assert_eq!(all.masked("-----BEGIN\nMIIabcdef\n-----END\nx".into()), "***\n***\n***\nx");
        assert_eq!(all.masked(r#""-----BEGIN\nMIIabcdef\n-----END\n""#.into()), r#""***\n""#);
        let large = |secret: &[u8]| [&vec![b'.'; PIECE_BYTES - 3][..], secret, b"...."].concat();
        assert!(all.is_in(&large(b"n3wpass")) && !all.is_in(&large(b"n3wpas.")));
        assert!(mask(&[]).is_idle() && !mask(&[]).is_in(b"x"));
    }

    #[test]
    fn a_whole_secret_stays_masked_when_its_end_begins_another() {
        let (mask, text) = (mask(&["golden-sword", "swordfish"]), "a golden-sword");
        assert_eq!(mask.look(text.as_bytes()).masked(text.into(), true), "a ***");
    }

    /// Shows that a text that ends in the middle of a secret is known.
    #[test]
    fn beginnings() {
        let mask = mask(&["swordfish"]);
        let look = |text: &str| mask.look(text.as_bytes());
        assert!(look("the swo").may_go_on() && look("the s").may_go_on() && !look("the sword of").may_go_on());
        assert_eq!(look("the sword").masked("the sword".into(), true), "the ***");
        assert_eq!(look("the sw").masked("the sw".into(), true), "the sw");
    }
}
