//! HAProxy, the authorities, and DNS.

pub(crate) mod acme;
pub(crate) mod command;
pub(crate) mod dns_provider;
pub(crate) mod haproxy;
pub(crate) mod history_files;
pub(crate) mod local_authority;
pub(crate) mod reachability;
pub(crate) mod resolver;
pub(crate) mod x509;
