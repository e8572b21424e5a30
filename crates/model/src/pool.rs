//! Who holds the addresses of a pool: `/regrow/observed/pool/<name>`.

use crate::{Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The claims of one pool. They are one record, so that two claims of the same address cannot both be written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolState {
    /// The addresses that are held. One that has left the spec stays here until it is released.
    pub claims: BTreeMap<IpAddr, Claim>,
    /// Addresses without a claim that are not free, with the id of what uses them; `None`: EC2 does not have it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unusable: BTreeMap<IpAddr, Option<String>>,
    /// Why EC2 cannot be asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// It has been reported that no address is free.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
}

/// The holder of an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The id of an instance; in a plain pool any name.
    pub holder: String,
    /// The group of machines that the holder belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<Name>,
    /// How far it is.
    pub phase: ClaimPhase,
    /// When it was claimed.
    pub since: Time,
    /// Why EC2 refuses to associate it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// How far a claim is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ClaimPhase {
    /// The elastic IP is not associated yet.
    Associating,
    /// The holder has it.
    Held,
    /// The elastic IP is free as soon as EC2 shows it as free.
    Releasing,
}
