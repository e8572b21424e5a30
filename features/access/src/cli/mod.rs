//! The commands for keys, tokens, logins and the audit log.

pub mod access;
pub mod audit;
pub mod init;
pub mod key;
pub mod login;
pub mod token;
