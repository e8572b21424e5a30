//! The project that an app was uploaded from.

use super::CommitId;
use crate::Name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The facts that tell two projects with the same name apart. The client reports them, so they prevent accidents only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Project {
    /// The host name of the client.
    pub host: String,
    /// The absolute path of the app's folder there.
    pub folder: String,
    /// The first names in that folder, without those that most projects have.
    pub entries: BTreeSet<String>,
    /// The `name` of its Compose file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compose_name: Option<String>,
    /// The git repository that the folder is in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<Repository>,
}

/// An app that was removed and has left data. Another project must not get that data by taking the name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedApp {
    /// The name of its deploy.
    pub name: Name,
    /// The project that it came from.
    pub project: Project,
}

/// A clone of a git repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Repository {
    /// The end of its remote's path, as `team/shop`. Hosts, protocols and credentials differ between clones.
    pub remote: Option<String>,
    /// Its first commit. A shallow clone does not know that.
    pub root: Option<CommitId>,
    /// The commit that is checked out.
    pub head: Option<CommitId>,
    /// The app's folder in it, as `services/api/`; empty for the top one.
    pub prefix: String,
}
