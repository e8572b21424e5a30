//! The sandbox of an app's processes. Design: `docs/design/0076-sandbox.md`.

use crate::{Digest, Name};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::path::Path;

/// The ids of apps' users. No distribution assigns these. Source: systemd, "Users, Groups, UIDs and GIDs on systemd Systems".
const USER_IDS: Range<u32> = 0x7000_0000..0x7ffe_0000;

/// The key `sandbox` of a group or a job, as a release has resolved it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppSandbox {
    /// The name of the app's records, which a rename keeps.
    pub name: Name,
    /// The app's folder on each node.
    pub folder: String,
    /// When memory runs out, other instances are killed first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_database: bool,
}

/// The user of one process, and the files that it sees beside the system's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sandbox {
    /// The app that it belongs to.
    pub app: AppSandbox,
    /// The name of a further user of the app; `None`: its main user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The folders of releases. `/tmp` and the home folder are those of the first.
    pub releases: Vec<String>,
    /// Paths of the node: its data, its files with secrets, or the artefacts of a run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
}

impl Sandbox {
    /// That of the app's main user, for an object with the folder `root`.
    pub fn new(app: &AppSandbox, root: &str) -> Sandbox {
        Sandbox { app: app.clone(), user: None, releases: Vec::new(), paths: Vec::new() }.with_release(root)
    }

    /// Adds a folder, if it is a release of this app.
    pub fn with_release(mut self, folder: &str) -> Sandbox {
        let is_own = Path::new(folder).parent() == Some(&Path::new(&self.app.folder).join("releases"));
        if is_own && !self.has_release(folder) {
            self.releases.push(folder.to_owned());
        }
        self
    }

    /// Whether a folder is one of its releases.
    pub fn has_release(&self, folder: &str) -> bool {
        self.releases.iter().any(|release| release == folder)
    }

    /// The name of its user inside.
    pub fn user_name(&self) -> &str {
        self.user.as_deref().unwrap_or("app")
    }

    /// The id of its user.
    pub fn user_id(&self) -> u32 {
        user_id(&self.app.name, self.user.as_deref())
    }

    /// The id of the app's main user, and of the group of all its users.
    pub fn app_id(&self) -> u32 {
        user_id(&self.app.name, None)
    }
}

/// The id of an app's main user, or of a further one. It must never change: files have it.
pub fn user_id(app: &Name, user: Option<&str>) -> u32 {
    let name = format!("{app}/{}", user.unwrap_or_default());
    let offset = Digest::of([name.as_bytes()]).number() % u64::from(USER_IDS.end - USER_IDS.start);
    USER_IDS.start + offset as u32
}
