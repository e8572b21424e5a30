//! `regrow exec`, `inventory`, `ssh-config` and `hosts`.

pub mod exec;
/// `regrow inventory`, `ssh-config` and `hosts`.
pub mod inventory;
