//! Company accounts: clients for LDAP and OpenID Connect. They find out who somebody is; `control::access` gives the role.
//!
//! Errors are sentences for an administrator. They contain no password and no token.

mod account;
mod id_token;
mod ldap;
mod oidc;

pub(crate) use ldap::Directory;
pub(crate) use oidc::{Flow, Provider};
