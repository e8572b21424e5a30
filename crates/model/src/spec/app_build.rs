//! `packages:`, `builder:`, `runtimes:` and a group's `build:` — how an app is built.

use crate::Digest;
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

/// A package of conda-forge: `NAME`, or `NAME=VERSION`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackageSpec {
    /// As `ffmpeg`.
    pub name: String,
    /// The first numbers of its version.
    pub version: Option<String>,
}

/// Where an app is built, and the limits of a build on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Builder {
    /// `server` or `local`. Default: `server`, unless a process has no sandbox.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<BuildPlace>,
    /// The longest time for a build. Default 30 min.
    pub timeout: Span,
    /// The memory of a build, in MiB. Default: half of the node's.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 16, max = i64::MAX >> 20))]
    pub memory_mib: Option<u64>,
}

/// The machine that builds an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum BuildPlace {
    /// A node, in the app's sandbox.
    Server,
    /// The machine that runs `regrow deploy`, with its own interpreters and its Docker.
    Local,
}

/// The source of the runtimes of apps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Runtimes {
    /// The URL of a mirror of the channel conda-forge, without credentials. Default: conda-forge itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirror: Option<String>,
}

/// The options of `docker build`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ImageBuild {
    /// Its path from the image's folder. Default `Dockerfile`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dockerfile: Option<String>,
    /// The stage to build. Default: the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The values of `ARG`. Anybody who has the image can read them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub args: BTreeMap<String, String>,
    /// The variables of the app that its `ARG` lines get. Anybody who has the image can read them too.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub variables: BTreeSet<String>,
    /// For each id in `RUN --mount=type=secret`, the variable that has its value: one of the app, or of the shell that deploys.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
}

/// An image that is built from files of the app.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageSource {
    /// The context of the build; empty for the app's top folder.
    pub folder: String,
    /// The options.
    pub build: ImageBuild,
}

impl PackageSpec {
    /// Whether a text is only a name, and so no option, file, URL or other channel.
    pub fn is_name(text: &str) -> bool {
        let is_plain = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'));
        is_plain && text.starts_with(char::is_alphanumeric) && !text.ends_with(".conda") && !text.ends_with(".bz2")
    }
}

impl FromStr for PackageSpec {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<PackageSpec, Self::Err> {
        let (name, version) = text.split_once('=').map_or((text, None), |(name, version)| (name, Some(version)));
        let is_version = |version: &str| version.split('.').all(|number| number.parse::<u32>().is_ok());
        if !PackageSpec::is_name(name) || !version.is_none_or(is_version) {
            return Err("a package is written as `ffmpeg` or `python=3.13`");
        }
        Ok(PackageSpec { name: name.to_owned(), version: version.map(str::to_owned) })
    }
}

impl FromStr for BuildPlace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<BuildPlace, Self::Err> {
        match text {
            "server" => Ok(BuildPlace::Server),
            "local" => Ok(BuildPlace::Local),
            _ => Err("write `server` or `local`"),
        }
    }
}

impl Builder {
    /// Whether no key is set.
    pub fn is_default(&self) -> bool {
        *self == Builder::default()
    }
}

impl Default for Builder {
    fn default() -> Builder {
        Builder { place: None, timeout: Span::secs(1_800), memory_mib: None }
    }
}

impl Runtimes {
    /// Whether no key is set.
    pub fn is_default(&self) -> bool {
        self.mirror.is_none()
    }
}

impl ImageSource {
    /// Tells the images of one app apart. Without options it is the folder.
    pub fn key(&self) -> String {
        if self.build == ImageBuild::default() { self.folder.clone() } else { format!("/{}", Digest::of_json(self)) }
    }

    /// The path of its Dockerfile in the app; `None`: it is outside.
    pub fn dockerfile(&self) -> Option<String> {
        crate::app::join(&self.folder, self.build.dockerfile.as_deref().unwrap_or("Dockerfile"))
    }
}
