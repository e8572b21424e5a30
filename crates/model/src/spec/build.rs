//! `builds:` and `tools:` — steps with declared inputs and outputs, and the pinned programs that they use.
//!
//! Commands read these sections from the files. They are not stored in the cluster.

use crate::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// A command that runs only when its inputs have changed. Paths are relative to the spec's folder, and stay inside it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Build {
    /// Program and arguments; no shell.
    pub command: Vec<String>,
    /// Working directory. Default: the spec's folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// The files and folders that it reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<String>,
    /// What is left out of `inputs`: names such as `*.pyc`, or paths such as `web/tmp`. `.git` and `.regrow` always are.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
    /// The files and folders that it makes. They replace what is there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outputs: Vec<String>,
    /// Builds that must succeed first. Their outputs are among its inputs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Name>,
    /// Programs of this machine that the command starts. The command's own program and the basic shell tools need no entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<String>,
    /// Entries of `tools` that it uses. One from an image takes the place of this machine's programs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tools: Vec<Name>,
    /// Files from the network, by the path at which the command finds them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub downloads: BTreeMap<String, Download>,
    /// Images of this machine's Docker, by the path at which the command finds their archives.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
    /// Environment variables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Variables that it gets from the caller's environment. Their values count as inputs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub variables: Vec<String>,
    /// Variables that it gets from the caller's environment, and whose values do not count as inputs: tokens and proxies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// What it can reach. Default `full`.
    #[serde(default)]
    pub sandbox: Sandbox,
}

/// What a build can reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Sandbox {
    /// Only what it declares.
    #[default]
    Full,
    /// The network too, for package managers with lock files.
    Network,
    /// Everything: it runs in the spec's folder, and nothing checks that its inputs are complete.
    None,
}

/// A file from the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Download {
    /// An `https://` or `http://` URL.
    pub url: String,
    /// The file's SHA-256, as `sha256sum` prints it.
    pub sha256: String,
}

/// One version of a program, for `regrow run` and for builds. Either `url` and `sha256`, or `image`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Tool {
    /// The URL of a tar or zip archive, or of the program itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The SHA-256 of what is at `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
    /// A container image with its digest, as `node@sha256:…`, or the id of a local one, as `sha256:…`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The name of the program in the archive or image. Default: the name of the tool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// The folders and files that `regrow run` shows it beside the spec's folder: `~/.aws`, or `~/.kube:rw` to let it write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folders: Option<Vec<String>>,
    /// The caller's variables that `regrow run` gives it: `AWS_PROFILE`, `TF_*`. With this key or `folders`, it sees no others of either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variables: Option<Vec<String>>,
}

/// Where a tool comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToolSource<'a> {
    /// An archive, or a single program.
    Download {
        /// Where it is.
        url: &'a str,
        /// Its checksum.
        sha256: &'a str,
    },
    /// A container image, pinned by its digest or id.
    Image(&'a str),
}

impl Tool {
    /// Where it comes from; `None` only for one that the rules would refuse.
    pub fn source(&self) -> Option<ToolSource<'_>> {
        match (&self.url, &self.sha256, &self.image) {
            (Some(url), Some(sha256), None) => Some(ToolSource::Download { url, sha256 }),
            (None, None, Some(image)) => Some(ToolSource::Image(image)),
            _ => None,
        }
    }
}

/// A path of a build without `.` and a slash at its end; empty for the spec's folder. `None`: it leaves that folder.
pub fn inner_path(path: &str) -> Option<PathBuf> {
    let parts = Path::new(path).components().filter(|part| *part != Component::CurDir);
    parts.map(|part| matches!(part, Component::Normal(_)).then_some(part)).collect()
}

/// `wanted` and all that they need, each after what it needs. Unknown names are left out.
///
/// Errors: a cycle, as the names along it, with the first again at the end.
pub fn build_order<'a>(builds: &'a BTreeMap<Name, Build>, wanted: &'a [Name]) -> Result<Vec<&'a Name>, Vec<&'a Name>> {
    let (mut order, mut done) = (Vec::new(), BTreeSet::new());
    // Each build on the way down, with what it still needs.
    let (mut path, mut open): (Vec<&Name>, _) = (Vec::new(), vec![wanted.iter()]);
    while let Some(needs) = open.last_mut() {
        let Some(name) = needs.next() else {
            open.pop();
            done.extend(path.last().copied());
            order.extend(path.pop());
            continue;
        };
        if let Some(start) = path.iter().position(|known| *known == name) {
            return Err([&path[start..], &[name]].concat());
        }
        if let Some(build) = builds.get(name).filter(|_| !done.contains(name)) {
            path.push(name);
            open.push(build.needs.iter());
        }
    }
    Ok(order)
}
