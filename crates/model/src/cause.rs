//! What ties a chain of events together.

use crate::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use std::fmt;

/// Crockford's base 32.
const DIGITS: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

/// The id of a chain of causes: given to the first event of the chain and carried by everything that follows from it.
///
/// Shape: 13 lower-case letters and digits, time first, so ids sort by birth.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct CauseId(#[schemars(with = "String")] SmolStr);

impl CauseId {
    /// Makes an id from when the chain began and a number that differs for each chain begun in that millisecond
    /// anywhere in the cluster (the maker mixes its node and a counter into it).
    pub fn new(born: Time, salt: u64) -> CauseId {
        let mut bits = ((born.0 & ((1 << 42) - 1)) << 22) | (salt & ((1 << 22) - 1));
        let mut text = [0u8; 13];
        for slot in text.iter_mut().rev() {
            *slot = DIGITS[(bits & 31) as usize];
            bits >>= 5;
        }
        CauseId(std::str::from_utf8(&text).expect("ASCII digits").into())
    }

    /// When the chain began.
    pub fn born(&self) -> Time {
        let value = |digit| DIGITS.iter().position(|known| *known == digit).unwrap_or_default() as u64;
        Time(self.0.bytes().fold(0, |bits, digit| (bits << 5) | value(digit)) >> 22)
    }

    /// The id as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for CauseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
