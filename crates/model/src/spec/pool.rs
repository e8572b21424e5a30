//! `pools:` — addresses that have one holder each.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Addresses that have one holder each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pool {
    /// The addresses, in the order in which they are handed out. At most 1,000.
    pub addresses: Vec<IpAddr>,
    /// They are elastic IPs of this region of EC2, and their holders are instances. Regrow associates them, and frees each
    /// when its instance is terminated. Without it, Regrow only records who holds what.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elastic: Option<String>,
}
