//! `regrow exec`, `inventory`, `ssh-config` and `hosts`.

pub mod exec;
pub mod inventory;
