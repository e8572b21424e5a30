//! Prices of machines.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Dollars for one machine and hour, exact to a millionth. It is written as a number: `0.096`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(from = "f64", into = "f64")]
pub struct Price(u64);

impl Price {
    /// As dollars an hour.
    pub fn dollars(self) -> f64 {
        self.0 as f64 / 1e6
    }
}

impl From<f64> for Price {
    fn from(dollars: f64) -> Price {
        Price((dollars * 1e6).round() as u64)
    }
}

impl From<Price> for f64 {
    fn from(price: Price) -> f64 {
        price.dollars()
    }
}

impl fmt::Display for Price {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "${}/h", self.dollars())
    }
}
