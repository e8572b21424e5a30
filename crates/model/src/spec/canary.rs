//! `update.canary:` — a new version gets a share of the requests first.

use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// One more instance runs the new version, and is compared with the old ones before any of them is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Canary {
    /// Most of the requests of the group's routes that it gets: 1% to 50%. Default 10%.
    pub share: Share,
    /// How long it is watched once it is healthy. Default 5 min.
    #[serde(rename = "for")]
    pub length: Span,
}

/// A part of the requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    percent: u8,
}

impl Default for Canary {
    fn default() -> Canary {
        Canary { share: Share { percent: 10 }, length: Span::secs(300) }
    }
}

impl Share {
    /// The largest weight that stays within this share, beside servers whose weights add up to `others`.
    pub fn weight_beside(self, others: u32) -> u32 {
        others.saturating_mul(self.percent.into()) / u32::from(100 - self.percent)
    }
}

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Share, &'static str> {
        match text.strip_suffix('%').and_then(|number| number.trim_end().parse().ok()) {
            Some(percent @ 1..=50) => Ok(Share { percent }),
            _ => Err("a share is a whole number from 1% to 50%, such as `10%`"),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", self.percent)
    }
}

serde_as_text!(Share);

json_schema_of!(Share, {
    "type": "string",
    "description": "A part of the requests, from 1% to 50%.",
    "pattern": "^([1-9]|[1-4][0-9]|50) *%$",
    "examples": ["10%"]
});
