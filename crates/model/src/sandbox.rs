//! The sandbox of an app's processes. Design: `docs/design/0076-sandbox.md`.

use crate::link::ServiceLink;
use crate::spec::Firewall;
use crate::{Digest, Name, Workload};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::Path;

/// The ids of apps' users. No distribution assigns these. Source: systemd, "Users, Groups, UIDs and GIDs on systemd Systems".
pub const USER_IDS: Range<u32> = 0x7000_0000..0x7ffe_0000;
/// A further group of all sandboxed processes. By it, the firewall also confines an app that the agent no longer knows.
pub const COMMON_GROUP_ID: u32 = USER_IDS.start - 1;
/// The start of the name of each bridge that is created for a sandboxed container.
pub const BRIDGE_PREFIX: &str = "rgb";

/// A release that the nodes have built is also at this path, as it was during its build.
pub const APP_FOLDER: &str = "/app";
/// Regrow's own binary in the sandbox of a database.
pub const MANAGER_PROGRAM: &str = "/regrow";
/// The folder there with the addresses of the store and its certificate authority.
pub const STORE_ACCESS_FOLDER: &str = "/store";
/// The user who installs runtimes. Apps share them, so it is the user of no app.
pub const INSTALLER_USER_ID: u32 = USER_IDS.start - 1;

/// The key `sandbox` of a group or a job, as a release has resolved it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppSandbox {
    /// The name of the app's records, which a rename keeps. If it `is_managed`, the name of the database.
    pub name: Name,
    /// The app's folder on each node.
    pub folder: String,
    /// When memory runs out, other instances are killed first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_database: bool,
    /// It is for an entry of `databases`, and also has [`MANAGER_PROGRAM`] and [`STORE_ACCESS_FOLDER`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_managed: bool,
    /// The app's `firewall`. A change restarts no database: its node reads this from its group.
    #[serde(default, skip_serializing_if = "Firewall::is_default")]
    pub firewall: Firewall,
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
    /// It is a step of a build, and gives way to all instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<BuildSandbox>,
}

/// The differences of a build's sandbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildSandbox {
    /// All its processes are killed when they use more memory together.
    pub memory_bytes: u64,
    /// It runs as [`INSTALLER_USER_ID`], and may write to `/runtime` and `/tools`.
    pub is_installer: bool,
}

/// The connections that some processes or containers of one app need on their node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppTraffic {
    /// The exceptions of their spec.
    pub firewall: Firewall,
    /// The services that they call, by their addresses.
    pub links: BTreeMap<Ipv4Addr, ServiceLink>,
    /// The groups of the containers among them.
    pub container_groups: BTreeSet<Name>,
}

impl AppSandbox {
    /// The Docker network of the app's containers that name none. No app can derive a name with a dot.
    pub fn default_network(&self) -> String {
        format!("regrow.app.{}", self.name)
    }

    /// The folder of the node that a database sees at [`STORE_ACCESS_FOLDER`].
    pub fn store_access_folder(&self) -> String {
        format!("{}/databases/.store", self.folder)
    }
}

impl AppTraffic {
    /// That of an instance or a command of a group.
    pub fn of(group: &Name, workload: &Workload, app: &AppSandbox) -> AppTraffic {
        AppTraffic {
            firewall: app.firewall.clone(),
            links: workload.connectivity().links.clone(),
            container_groups: workload.is_bridged().then(|| group.clone()).into_iter().collect(),
        }
    }

    /// Adds the connections of further processes.
    pub fn merge(&mut self, other: &AppTraffic) {
        self.firewall.merge(&other.firewall);
        self.container_groups.extend(other.container_groups.iter().cloned());
        for (address, link) in &other.links {
            let known = self.links.entry(*address).or_insert_with(|| link.clone());
            // The first `ports` stay, so that merging the same link again changes nothing.
            known.merge(&ServiceLink { ports: known.ports.or(link.ports), ..link.clone() });
        }
    }

    /// Whether it has all connections of `other`.
    pub fn contains(&self, other: &AppTraffic) -> bool {
        let mut merged = self.clone();
        merged.merge(other);
        merged == *self
    }
}

impl Sandbox {
    /// That of the app's main user, for an object with the folder `root`.
    pub fn new(app: &AppSandbox, root: &str) -> Sandbox {
        Sandbox { app: app.clone(), user: None, releases: Vec::new(), paths: Vec::new(), build: None }
            .with_release(root)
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
        if self.is_installer() { INSTALLER_USER_ID } else { user_id(&self.app.name, self.user.as_deref()) }
    }

    /// Whether it installs a runtime.
    pub fn is_installer(&self) -> bool {
        self.build.is_some_and(|build| build.is_installer)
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

/// The start of the names of an app's bridges. By it, the firewall knows a container from its first packet on.
pub fn bridge_prefix(app: &Name) -> String {
    format!("{BRIDGE_PREFIX}{:08x}", user_id(app, None))
}
