//! TODO

pub(crate) mod withdraw;
