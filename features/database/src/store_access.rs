//! How the sandbox of a database reaches the store. Each node's agent keeps these files up to date.

use serde::{Deserialize, Serialize};

/// The file with a [`StoreAccess`] as JSON.
pub(crate) const ACCESS_FILE: &str = "access.json";
/// The cluster's certificate authority, if the URLs have `https`.
pub(crate) const AUTHORITY_FILE: &str = "ca.pem";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreAccess {
    /// The etcd APIs of the control nodes.
    pub(crate) urls: Vec<String>,
}

impl StoreAccess {
    pub(crate) fn has_tls(&self) -> bool {
        self.urls.iter().any(|url| url.starts_with("https://"))
    }

    /// Each as `HOST:PORT`.
    pub(crate) fn hosts(&self) -> Vec<&str> {
        self.urls.iter().filter_map(|url| Some(url.split_once("://")?.1)).collect()
    }
}
