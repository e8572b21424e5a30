//! The sort order of an imported database. Locales of the C library differ between nodes, so ICU takes their place.

use postgres_protocol::escape::escape_literal;
use std::collections::BTreeMap;

/// conda-forge builds earlier versions without ICU.
const FIRST_VERSION_WITH_ICU: u32 = 17;
/// The locale of a new database.
pub(crate) const DEFAULT_LOCALE: &str = "C.UTF-8";

/// The default collation of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Locale {
    /// By code point, with the upper and lower case of Unicode.
    Default,
    /// By code point, and only ASCII has cases.
    Ascii,
    Icu {
        name: String,
        rules: Option<String>,
    },
}

/// Why the order of some text could not be kept.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LocaleError {
    #[error(
        "the dump's database sorts by the locale `{}`, which Regrow does not know; to sort by code point, import plain SQL from pg_dump without `--create`",
        .0.escape_debug()
    )]
    Unknown(String),
    #[error(
        "the dump's database sorts by `{0}`, and only version {FIRST_VERSION_WITH_ICU} and later can: first run `regrow db upgrade --to N`"
    )]
    NeedsIcu(String),
    #[error(
        "the dump uses the collation `{}` of the other server's C library, which differs between machines: in plain SQL, replace it with one of ICU, such as \"en-US-x-icu\"",
        .0.escape_debug()
    )]
    OfSystem(String),
}

impl Locale {
    /// From pg_dump's `CREATE DATABASE`.
    pub(crate) fn of(statement: &str) -> Result<Locale, LocaleError> {
        let options = options(statement);
        let get = |name: &str| options.get(name).cloned();
        let name = match get("LOCALE_PROVIDER").as_deref() {
            Some("icu") => {
                let name = get("ICU_LOCALE").or(get("LOCALE")).unwrap_or_default();
                return Ok(Locale::Icu { name, rules: get("ICU_RULES") });
            }
            Some("builtin") => get("BUILTIN_LOCALE"),
            Some(_) | None => get("LC_COLLATE").or(get("LOCALE")),
        };
        let Some(name) = name else { return Ok(Locale::Default) };
        let has_ascii_cases = get("LC_CTYPE").is_none_or(|types| matches!(types.as_str(), "C" | "POSIX"));
        match name.as_str() {
            "C" | "POSIX" if has_ascii_cases => Ok(Locale::Ascii),
            portable if is_portable(portable) => Ok(Locale::Default),
            other => {
                Ok(Locale::Icu { name: like_glibc(other).ok_or(LocaleError::Unknown(name.clone()))?, rules: None })
            }
        }
    }

    /// The options of `CREATE DATABASE` on a server of this major version.
    pub(crate) fn options(&self, version: u32) -> Result<String, LocaleError> {
        match self {
            Locale::Default => Ok(format!("locale '{DEFAULT_LOCALE}'")),
            Locale::Ascii => Ok("locale 'C'".to_owned()),
            Locale::Icu { name, .. } if version < FIRST_VERSION_WITH_ICU => Err(LocaleError::NeedsIcu(name.clone())),
            Locale::Icu { name, rules } => {
                let rules = rules.as_ref().map(|rules| format!(" icu_rules {}", escape_literal(rules)));
                Ok(format!("locale_provider icu icu_locale {}{}", escape_literal(name), rules.unwrap_or_default()))
            }
        }
    }
}

/// The collation of the C library that a line of pg_dump uses or creates, unless all machines have the same.
pub(crate) fn system_collation(line: &str) -> Option<String> {
    if line.starts_with("CREATE COLLATION ") && line.contains("provider = libc") {
        let (_, rest) = line.split_once("locale = '").or_else(|| line.split_once("lc_collate = '"))?;
        let (name, _) = rest.split_once('\'')?;
        return (!is_portable(name)).then(|| name.to_owned());
    }
    let quoted = line.split(" COLLATE pg_catalog.\"").skip(1).chain(line.split(" COLLATE \"").skip(1));
    let mut names = quoted.filter_map(|rest| Some(rest.split_once('"')?.0));
    names.find(|name| !name.ends_with("-x-icu") && like_glibc(name).is_some()).map(str::to_owned)
}

fn is_portable(locale: &str) -> bool {
    let without_encoding = locale.split('.').next().unwrap_or_default();
    matches!(without_encoding, "C" | "POSIX" | "PG_UNICODE_FAST")
}

/// ICU's name for a locale such as `en_US.UTF-8`. Like glibc, it compares punctuation only if all letters are equal.
fn like_glibc(locale: &str) -> Option<String> {
    let (language, country) = locale.split(['.', '@']).next()?.split_once(['_', '-'])?;
    let is_language = (2..=3).contains(&language.len()) && language.bytes().all(|byte| byte.is_ascii_lowercase());
    let is_country = country.len() == 2 && country.bytes().all(|byte| byte.is_ascii_uppercase());
    (is_language && is_country).then(|| format!("{language}-{country}-u-ka-shifted"))
}

/// Each `NAME = word` and `NAME = 'text'` of a statement.
fn options(statement: &str) -> BTreeMap<&str, String> {
    let mut options = BTreeMap::new();
    let mut rest = statement;
    while let Some((before, after)) = rest.split_once(" = ") {
        let (value, remainder) = value_at_start(after);
        options.insert(before.rsplit(' ').next().unwrap_or_default(), value);
        rest = remainder;
    }
    options
}

fn value_at_start(text: &str) -> (String, &str) {
    let Some(mut rest) = text.strip_prefix('\'') else {
        let (word, rest) = text.split_once([' ', ';']).unwrap_or((text, ""));
        return (word.to_owned(), rest);
    };
    let mut value = String::new();
    loop {
        let (part, after) = rest.split_once('\'').unwrap_or((rest, ""));
        value += part;
        // Two quotes stand for one.
        let Some(inside) = after.strip_prefix('\'') else { return (value, after) };
        value.push('\'');
        rest = inside;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_keeps_its_order_or_is_refused() {
        let icu = |name: &str, rules: Option<&str>| Ok(Locale::Icu { name: name.into(), rules: rules.map(Into::into) });
        for (options, expected) in [
            ("LOCALE_PROVIDER = libc LOCALE = 'en_US.UTF-8'", icu("en-US-u-ka-shifted", None)),
            ("LC_COLLATE = 'de_DE@euro' LC_CTYPE = 'C'", icu("de-DE-u-ka-shifted", None)),
            (
                "LOCALE_PROVIDER = icu LOCALE = 'C' ICU_LOCALE = 'sv' ICU_RULES = '&a = ''b'''",
                icu("sv", Some("&a = 'b'")),
            ),
            ("LOCALE = 'C.utf8'", Ok(Locale::Default)),
            ("LC_COLLATE = 'C' LC_CTYPE = 'en_US.UTF-8'", Ok(Locale::Default)),
            ("LOCALE = 'C'", Ok(Locale::Ascii)),
            ("LOCALE_PROVIDER = builtin LOCALE = 'en_US.UTF-8' BUILTIN_LOCALE = 'C.UTF-8'", Ok(Locale::Default)),
            ("", Ok(Locale::Default)),
            ("LOCALE = 'English_United States.1252'", Err(LocaleError::Unknown("English_United States.1252".into()))),
        ] {
            assert_eq!(Locale::of(&format!("CREATE DATABASE shop WITH TEMPLATE = template0 {options};")), expected);
        }
        assert_eq!(Locale::Icu { name: "sv".into(), rules: None }.options(16), Err(LocaleError::NeedsIcu("sv".into())));
    }

    #[test]
    fn only_collations_of_the_system_are_named() {
        for (line, expected) in [
            (r#"    name text COLLATE pg_catalog."en_US.utf8","#, Some("en_US.utf8")),
            (r#"CREATE INDEX i ON t USING btree (a COLLATE "C", b COLLATE "de_DE");"#, Some("de_DE")),
            ("CREATE COLLATION public.german (provider = libc, locale = 'de_DE.utf8');", Some("de_DE.utf8")),
            (r#"    name text COLLATE pg_catalog."en-US-x-icu","#, None),
            (r#"    name text COLLATE pg_catalog."C.utf8","#, None),
            ("CREATE COLLATION public.folded (provider = icu, locale = 'und-u-ks-level2');", None),
        ] {
            assert_eq!(system_collation(line).as_deref(), expected, "{line}");
        }
    }
}
