//! `deploy:` — specs that come from git repositories.

use super::route::Domains;
use super::{EnvironmentValue, Secret};
use crate::duration::Span;
use crate::{Domain, Name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A branch whose commits are applied one after the other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Deploy")]
pub struct GitApp {
    /// The repository: `https://…`, `ssh://…`, `git@host:team/shop.git`, or a path on the nodes.
    pub git: String,
    /// Default `main`.
    #[serde(default = "default_branch")]
    pub branch: String,
    /// Instead of `branch`, follows the tag with the highest version among those that match, such as `v*`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// The leader builds each commit as `regrow deploy` builds a folder. Its files then go past the store and its limits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub build: bool,
    /// Gives other branches a copy of the app each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previews: Option<Previews>,
    /// The spec in the repository: a folder, or one `*.yaml` file. Default: the top folder.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// Runs the app as a copy with this name, such as `staging`. The names of its objects and secrets begin with it.
    #[serde(default, rename = "as", skip_serializing_if = "Option::is_none")]
    pub copy: Option<Name>,
    /// The domain of that copy, in place of the app's own. With `build`, also that of an app without a spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Domains")]
    pub domain: Vec<Domain>,
    /// More variables for the groups and jobs of its commits. Their own come first.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, EnvironmentValue>,
    /// Where each node keeps the files of commits, and the data of their services. Default: `deploy/NAME` beside the spec
    /// that first had this deploy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// Time between two fetches. At least 1 s; default 1 min.
    #[serde(default = "default_interval")]
    pub interval: Span,
    /// How long all that a commit changed must stay healthy before the commit counts as deployed. Default 5 s.
    #[serde(default = "default_healthy_for")]
    pub healthy_for: Span,
    /// A commit that is not healthy after this time is rolled back. Default 15 min.
    #[serde(default = "default_timeout")]
    pub timeout: Span,
    /// What happens to changes that were made by hand: `revert`, which is the default, or `report`.
    #[serde(default)]
    pub drift: DriftPolicy,
    /// How long a change by hand stays before it is reverted. Default 10 min.
    #[serde(default = "default_revert_after")]
    pub revert_after: Span,
    /// A commit may take over objects that were applied by hand under the same name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub adopt: bool,
    /// The secrets of `regrow secret set` that its commits may use: names, or their start and `*`. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// For `https://`, the token or password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// For `https://`, a file with the certificate of a private authority. Also used for `status`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Allows `http://` to other hosts. Anybody on the network path can then read the tokens and change what runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub insecure: bool,
    /// For ssh, the private deploy key, without a passphrase. Default: the keys of the agent's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh_key: Option<Secret>,
    /// For ssh, a file with the server's host key. Default: the `known_hosts` of the system and of the agent's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_hosts: Option<String>,
    /// Refuses commits that none of these keys has signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify: Option<Signers>,
    /// The age identity that decrypts the repository's `*.age` and sops files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_key: Option<Secret>,
    /// The encrypted files that this deploy gets: paths without `.age`, or their starts and `*`. Others, such as those of another
    /// stage, are left out. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decrypt: Option<Vec<String>>,
    /// The secret of the forge's webhook, which is sent to `/api/deploy-hooks/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook: Option<Secret>,
    /// Shows the verdict on each commit at the forge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ForgeStatus>,
}

/// A copy of the app for each matching branch. It is removed with its data when the branch is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Previews {
    /// A pattern such as `feature/*`, in which `*` stands for any text.
    pub branches: String,
    /// The branch `feature/login` gets `feature-login.DOMAIN`. Default: previews have no domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<Domain>,
    /// Most previews at a time. 1 to 100; default 10.
    #[serde(default = "default_previews_max")]
    #[schemars(range(min = 1, max = 100))]
    pub max: u32,
    /// The privileges that a branch's spec may use. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow: Option<crate::app::Privileges>,
}

impl Previews {
    /// The entry in `copies` for all previews, and the start of the names of their secrets.
    pub const STAGE: &str = "preview";

    /// The pattern of the only secrets that previews may use.
    pub fn secrets() -> String {
        format!("{}-*", Previews::STAGE)
    }
}

/// What happens to changes that were made by hand.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DriftPolicy {
    /// They are shown, and reverted after `revert_after`.
    #[default]
    Revert,
    /// They are shown, and stay until a commit changes the same object.
    Report,
}

/// The keys that may sign commits. At least one of the two.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Signers {
    /// A file with a public ssh key on each line, alone or in the format of `allowed_signers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<String>,
    /// A file from `gpg --export`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpg: Option<String>,
}

/// Where the statuses of commits go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ForgeStatus {
    /// `github`, `gitlab`, `gitea` or `forgejo`.
    pub forge: Forge,
    /// A token that may write statuses. Default: the deploy's `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// The base of the API, as `https://git.example/api/v1`. Default: the usual one on the host in `git`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
    /// As `team/shop`. Default: the path in `git`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
}

/// A server of repositories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Forge {
    /// GitHub or GitHub Enterprise Server.
    Github,
    /// GitLab.
    Gitlab,
    /// Gitea.
    Gitea,
    /// Forgejo.
    Forgejo,
}

impl GitApp {
    /// The spec's folder in the repository, empty for the top one, and its file if `path` names one.
    pub fn spec_location(&self) -> (String, Option<&str>) {
        let mut parts: Vec<&str> = self.path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
        let file = parts.pop_if(|last| is_spec_file(last.trim_start_matches('.')));
        (parts.join("/"), file)
    }

    /// The secrets in its `environment`.
    pub fn environment_secrets(&self) -> impl Iterator<Item = Name> {
        self.environment.values().flat_map(|value| match value {
            EnvironmentValue::Text(text) => super::inline_secret::all(text).into_iter().map(|it| it.0).collect(),
            EnvironmentValue::Secret(whole) => vec![whole.secret.clone()],
        })
    }
}

fn default_branch() -> String {
    "main".to_owned()
}

fn default_previews_max() -> u32 {
    10
}

fn default_interval() -> Span {
    Span::secs(60)
}

fn default_healthy_for() -> Span {
    Span::secs(5)
}

fn default_timeout() -> Span {
    Span::secs(900)
}

fn default_revert_after() -> Span {
    Span::secs(600)
}

/// Whether a file of a folder belongs to its spec. Hidden files do not: other programs use them (`.gitlab-ci.yml`), and
/// macOS (`._web.yaml`) and Emacs (`.#web.yaml`) create them.
pub fn is_spec_file(name: &str) -> bool {
    let is_known = |ending: &str| ["yaml", "yml", "json"].iter().any(|known| ending.eq_ignore_ascii_case(known));
    !name.starts_with('.') && name.rsplit_once('.').is_some_and(|(_, ending)| is_known(ending))
}
