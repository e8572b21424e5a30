//! Parses the values of flags, and of keys in the settings file.

use regrow_client::credentials::Endpoints;
use regrow_model::duration::Span;
use regrow_text::Secret;
use serde::{Deserialize, Deserializer};

/// Parses a value that can be, or contain, a password.
pub(crate) fn secret(text: &str) -> Result<Secret, std::convert::Infallible> {
    Ok(Secret::new(text))
}

pub(crate) fn masked<'de, D: Deserializer<'de>>(file: D) -> Result<Option<Secret>, D::Error> {
    Ok(Option::<String>::deserialize(file)?.map(Secret::new))
}

/// The value of a repeatable flag in the settings file: a list, or a single value.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
enum OneOrMany {
    One(String),
    All(Vec<String>),
    None(()),
}

pub(crate) fn one_or_many<'de, D: Deserializer<'de>>(file: D) -> Result<Vec<String>, D::Error> {
    Ok(match OneOrMany::deserialize(file)? {
        OneOrMany::One(text) => vec![text],
        OneOrMany::All(texts) => texts,
        OneOrMany::None(()) => Vec::new(),
    })
}

pub(crate) fn paths<'de, D: Deserializer<'de>>(file: D) -> Result<Vec<std::path::PathBuf>, D::Error> {
    Ok(one_or_many(file)?.into_iter().map(Into::into).collect())
}

/// Values in the settings file: a list, or separated by commas as on the command line.
pub(crate) fn comma_list<'de, D: Deserializer<'de>>(file: D) -> Result<Vec<String>, D::Error> {
    let all = one_or_many(file)?;
    Ok(all.iter().flat_map(|text| text.split(',')).map(|text| text.trim().to_owned()).collect())
}

/// The same for URLs.
pub(crate) fn urls<'de, D: Deserializer<'de>>(file: D) -> Result<Option<Endpoints>, D::Error> {
    let all = one_or_many(file)?;
    (!all.is_empty()).then(|| all.join(",").parse().map_err(serde::de::Error::custom)).transpose()
}

/// A duration with its unit.
pub(crate) fn span(text: &str) -> Result<Span, String> {
    let read = humantime::parse_duration(text).map(Span);
    read.map_err(|_| format!("`{text}` is not a duration with a unit, such as 500ms, 10s or 2m"))
}
