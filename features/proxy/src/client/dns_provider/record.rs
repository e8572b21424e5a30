//! The kinds of records that Regrow reads and writes, and the names of records in a zone.

use super::error::ApiError;
use std::net::IpAddr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordType {
    A,
    Aaaa,
    Cname,
    Txt,
}

/// The content of one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    Address(IpAddr),
    /// Without the final dot.
    Alias(String),
    /// Without quotes. Regrow writes only the proofs of ACME, which are short and need no escapes.
    Text(String),
}

impl RecordType {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            RecordType::A => "A",
            RecordType::Aaaa => "AAAA",
            RecordType::Cname => "CNAME",
            RecordType::Txt => "TXT",
        }
    }
}

impl Record {
    pub(super) fn parse(kind: RecordType, content: &str) -> Result<Record, ApiError> {
        match kind {
            RecordType::A | RecordType::Aaaa => content.parse().map(Record::Address).map_err(ApiError::failed),
            RecordType::Cname => Ok(Record::Alias(content.trim_end_matches('.').to_owned())),
            RecordType::Txt => Ok(Record::Text(content.trim_matches('"').to_owned())),
        }
    }

    pub(super) fn plain(&self) -> String {
        match self {
            Record::Address(address) => address.to_string(),
            Record::Alias(text) | Record::Text(text) => text.clone(),
        }
    }

    /// As a zone file has it. Source: RFC 1035, section 5.1.
    pub(super) fn in_zone_file(&self) -> String {
        match self {
            Record::Address(address) => address.to_string(),
            Record::Alias(target) => format!("{target}."),
            Record::Text(text) => format!("\"{text}\""),
        }
    }
}

/// `www` for www.example.com in the zone example.com, and `@` for the zone itself.
pub(super) fn relative_name<'a>(name: &'a str, zone: &str) -> &'a str {
    let labels = name.strip_suffix(zone).and_then(|rest| rest.strip_suffix('.'));
    labels.unwrap_or("@")
}

/// The names of the zones that could have a name, the nearest first.
pub(super) fn possible_zones(name: &str) -> impl Iterator<Item = &str> {
    let parents = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
    parents.filter(|name| name.contains('.'))
}
