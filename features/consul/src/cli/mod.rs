//! `regrow service` and `regrow dns`.

pub mod dns;
pub mod service;
