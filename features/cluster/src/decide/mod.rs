//! The decisions about joining, as pure functions.

pub(crate) mod admission;
pub(crate) mod holders;
pub(crate) mod machine;
pub(crate) mod nat;
pub(crate) mod plan;
pub(crate) mod ports;
pub(crate) mod problem;
pub(crate) mod programs;
pub(crate) mod release;
pub(crate) mod settings;
pub(crate) mod succession;
pub(crate) mod token;
