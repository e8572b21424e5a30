//! The project that an app was uploaded from.

use super::{AppSettings, ReleaseId};
use crate::{Digest, Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The facts that tell two projects with the same name apart. The client reports them, so they prevent accidents only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
    /// Its name from `regrow app rename`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renamed: Option<Name>,
    /// Its data needs its names, and may need its passwords and keys.
    #[serde(default)]
    pub settings: AppSettings,
}

/// A clone of a git repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Repository {
    /// The end of its remote's path, as `team/shop`. Hosts, protocols and credentials differ between clones.
    pub remote: Option<String>,
    /// Its first commit. A shallow clone does not know that.
    pub root: Option<ReleaseId>,
    /// The commit that is checked out.
    pub head: Option<ReleaseId>,
    /// The time of that commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub committed_at: Option<Time>,
    /// The app's folder in it, as `services/api/`; empty for the top one.
    pub prefix: String,
}

/// Recognises the folder of a project, and does not reveal it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fingerprint {
    /// The digest of the host and the path.
    pub folder: Digest,
    /// The digest of the remote and the folder in it, which all clones have.
    pub repository: Option<Digest>,
}

impl Project {
    /// Its fingerprint.
    pub fn fingerprint(&self) -> Fingerprint {
        let shared = self.repository.as_ref().filter(|repository| repository.remote.is_some());
        Fingerprint {
            folder: Digest::of_json(&(&self.host, &self.folder)),
            repository: shared.map(|repository| Digest::of_json(&(&repository.remote, &repository.prefix))),
        }
    }
}
