//! `scripts:` — folders of executables that answer web requests.

use crate::Name;
use crate::access::Role;
use crate::duration::Span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the paths of all scripts begin with.
pub const SCRIPTS_PATH: &str = "/cgi-bin";

/// A folder whose executables answer requests by CGI/1.1, on every node that has it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScriptFolder {
    /// The folder, relative to the spec's.
    pub folder: String,
    /// The URL path of the folder: `/cgi-bin`, or below it. Default: `/cgi-bin/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The least role that may call them. Default `operator`, because a script can change things.
    #[serde(default = "default_role")]
    pub role: Role,
    /// Anybody who reaches the agent may call them, without credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub public: bool,
    /// User to run as; the agent must run as root for it. Default: `unprivileged`, which has no account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Variables in addition to those of CGI, and to the node's `PATH`, `HOME` and `LANG`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// A script that takes longer is killed. Default 10 s.
    #[serde(default = "default_timeout")]
    pub timeout: Span,
    /// Memory of each of its processes. Default 256.
    #[serde(default = "default_memory_mib")]
    #[schemars(range(min = 16, max = 1_048_576))]
    pub memory_mib: u32,
    /// A script that prints more is killed. Default 4.
    #[serde(default = "default_output_mib")]
    #[schemars(range(min = 1, max = 64))]
    pub output_mib: u32,
    /// Where its pages may load stylesheets, images and fonts from. Default: from nowhere.
    #[serde(default, skip_serializing_if = "ScriptAssets::is_default")]
    pub assets: ScriptAssets,
}

/// The sources of a page's stylesheets, images and fonts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ScriptAssets {
    /// Serves such files from the folder and its subfolders, to the callers of its scripts.
    pub folder: bool,
    /// Other sites, such as `https://cdn.example`.
    pub sites: Vec<String>,
}

impl ScriptAssets {
    /// Whether it allows nothing.
    pub fn is_default(&self) -> bool {
        *self == ScriptAssets::default()
    }

    /// Whether a URL stays one source in a Content-Security-Policy, without a wildcard.
    pub fn is_plain(url: &str) -> bool {
        url.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/.-_~%@+".contains(&byte))
    }
}

impl ScriptFolder {
    /// Its URL path, without a slash at the end.
    pub fn url_path(&self, name: &Name) -> String {
        self.path
            .as_ref()
            .map_or_else(|| format!("{SCRIPTS_PATH}/{name}"), |path| path.trim_end_matches('/').to_owned())
    }
}

fn default_role() -> Role {
    Role::Operator
}

fn default_timeout() -> Span {
    Span::secs(10)
}

fn default_memory_mib() -> u32 {
    256
}

fn default_output_mib() -> u32 {
    4
}
