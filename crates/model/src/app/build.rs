//! The result of a build on the nodes. Design: `docs/design/0077-builds.md`.

use crate::Digest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The facts about a build that the app's next build starts from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct BuildRecord {
    /// By name, the packages that its plan has asked for.
    pub packages: BTreeMap<String, PinnedPackage>,
    /// The archive of each shipped layer, by the digest of its inputs.
    pub layers: BTreeMap<Digest, Digest>,
}

/// A version that stays for as long as the app declares the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PinnedPackage {
    /// The version or the range in the app's files.
    pub declared: Option<String>,
    /// `None`: the channel was unreachable, and the app uses the nodes' own program.
    pub version: Option<String>,
}

/// A folder that never changes, and that sandboxes see beside the files of their release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LayerKind {
    /// At `/runtime`.
    Runtime,
    /// At `/tools`, only in a build.
    Tools,
    /// Below the release's files.
    Dependencies,
    /// Above the release's files: the machine code for nodes with another architecture than that of the first build.
    Binaries,
}

impl BuildRecord {
    /// The file of a built tree that has this as JSON.
    pub const FILE: &str = ".regrow-built.json";
}

impl LayerKind {
    /// The folder of a built tree with the archives, as `ARCHITECTURE/KIND`. It is not checked out.
    pub const FOLDER: &str = ".regrow-layers";
    /// The kinds that a tree can have.
    pub const SHIPPED: [LayerKind; 3] = [LayerKind::Runtime, LayerKind::Dependencies, LayerKind::Binaries];

    /// Its name in paths.
    pub fn name(self) -> &'static str {
        match self {
            LayerKind::Runtime => "runtime",
            LayerKind::Tools => "tools",
            LayerKind::Dependencies => "dependencies",
            LayerKind::Binaries => "binaries",
        }
    }

    /// The path of its archive in a tree.
    pub fn path(self, architecture: &str) -> String {
        format!("{}/{architecture}/{}", LayerKind::FOLDER, self.name())
    }

    /// The folder at which sandboxes see it.
    pub fn mount_point(self) -> &'static str {
        match self {
            LayerKind::Runtime => "/runtime",
            LayerKind::Tools => "/tools",
            LayerKind::Dependencies | LayerKind::Binaries => crate::sandbox::APP_FOLDER,
        }
    }
}
