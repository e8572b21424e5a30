//! The routes for tokens and logins.

pub mod login;
pub mod tokens;
