//! An app as wanted: where its releases come from, and where its files are.

use super::Source;
use crate::duration::Span;
use crate::secret::is_covered;
use crate::spec::{self, EnvironmentValue};
use crate::{CauseId, Digest, Domain, Name};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// `regrow deploy` saves the spec of a folder under this name.
const UPLOADED_SPEC: &str = "regrow.yaml";
/// A user waits for the verdict on an upload, so it is short.
const UPLOAD_HEALTHY_FOR: Duration = Duration::from_millis(500);
const UPLOAD_TIMEOUT: Span = Span::secs(900);

/// The record `/regrow/desired/deploy/<name>`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WantedApp {
    /// For an app from git, its entry in the cluster's spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    spec: Option<Box<spec::GitApp>>,
    /// Where its releases come from.
    #[serde(default, skip_serializing_if = "Source::is_git")]
    pub source: Source,
    /// For an app from a folder, its `--as`.
    #[serde(default, rename = "as", skip_serializing_if = "Option::is_none")]
    copy: Option<Name>,
    /// The `--domain` of that copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    domain: Vec<Domain>,
    /// The app whose `previews` has created it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview_of: Option<Name>,
    /// The last `--env-file` of an app from a Compose file, as it was typed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_file: Option<String>,
    /// The folder that its own relative paths start from, absolute.
    pub root: String,
    /// Its folder on each node, absolute.
    pub folder: String,
    /// The change that wrote it.
    pub cause: CauseId,
}

impl WantedApp {
    /// An app whose releases are uploaded. `folder`: its folder on each node.
    pub fn of_folder(folder: &str, cause: CauseId) -> WantedApp {
        WantedApp {
            spec: None,
            source: Source::Upload,
            copy: None,
            domain: Vec::new(),
            preview_of: None,
            env_file: None,
            root: folder.to_owned(),
            folder: folder.to_owned(),
            cause,
        }
    }

    /// An app that follows a repository.
    pub fn of_git(spec: spec::GitApp, root: &str, folder: &str, cause: CauseId) -> WantedApp {
        let base = WantedApp::of_folder(folder, cause);
        WantedApp { spec: Some(Box::new(spec)), source: Source::Git, root: root.to_owned(), ..base }
    }

    /// Makes an app from a folder a copy. Without a `domain`, it keeps the one that it has.
    pub fn set_copy(&mut self, copy: &Name, domain: &[Domain]) {
        self.copy = Some(copy.clone());
        if !domain.is_empty() {
            self.domain = domain.to_vec();
        }
    }

    /// Its repository and the rules for its commits. `None`: it comes from a folder.
    pub fn git(&self) -> Option<&spec::GitApp> {
        self.spec.as_deref().filter(|_| self.source.is_git())
    }

    /// The name of the copy that it is, such as `staging`.
    pub fn copy(&self) -> Option<&Name> {
        self.spec.as_ref().map_or(self.copy.as_ref(), |spec| spec.copy.as_ref())
    }

    /// The domains that it has in place of those in its spec.
    pub fn domain(&self) -> &[Domain] {
        self.spec.as_ref().map_or(&self.domain, |spec| &spec.domain)
    }

    /// For a copy, its entry in `copies`, with which the names of its secrets begin.
    pub fn stage(&self) -> Option<&str> {
        self.preview_of.as_ref().map(|_| spec::Previews::STAGE).or(self.copy().map(Name::as_str))
    }

    /// The variables that the cluster's spec gives it.
    pub fn environment(&self) -> &BTreeMap<String, EnvironmentValue> {
        static NONE: BTreeMap<String, EnvironmentValue> = BTreeMap::new();
        self.spec.as_ref().map_or(&NONE, |spec| &spec.environment)
    }

    /// The secrets in those variables.
    pub fn environment_secrets(&self) -> impl Iterator<Item = Name> {
        self.spec.iter().flat_map(|spec| spec.environment_secrets())
    }

    /// Whether its spec may name a secret of the cluster. An upload may name all, because its caller's permissions are checked.
    pub fn may_use_secret(&self, secret: &Name) -> bool {
        let Some(git) = self.git() else { return true };
        is_covered(&git.secrets, secret.as_str()) || git.environment_secrets().any(|given| given == *secret)
    }

    /// The folder of its spec among its files, empty for the top one, and the spec's file if it has only one.
    pub fn spec_location(&self) -> (String, Option<&str>) {
        self.git().map_or((String::new(), Some(UPLOADED_SPEC)), spec::GitApp::spec_location)
    }

    /// How long a release must stay healthy before it counts as deployed.
    pub fn healthy_for(&self) -> Duration {
        self.git().map_or(UPLOAD_HEALTHY_FOR, |git| git.healthy_for.0)
    }

    /// A release that is not healthy after this time is rolled back.
    pub fn timeout(&self) -> Duration {
        self.git().map_or(UPLOAD_TIMEOUT, |git| git.timeout).0
    }

    /// Whether a release may take over objects that were applied by hand.
    pub fn adopts(&self) -> bool {
        self.git().is_some_and(|git| git.adopt)
    }

    /// Whether the leader builds its commits.
    pub fn builds_commits(&self) -> bool {
        self.git().is_some_and(|git| git.build)
    }

    /// Whether its new releases are built, and their files shipped between the nodes instead of through the store.
    pub fn is_built(&self) -> bool {
        self.git().is_none_or(|git| git.build)
    }

    /// The folder with a folder for each of its previews. It is beside its own, which other users may not enter.
    pub fn previews_folder(&self) -> String {
        format!("{}.previews", self.folder.trim_end_matches('/'))
    }

    /// The folder with a folder for each tree.
    pub fn trees_folder(&self) -> String {
        format!("{}/releases", self.folder)
    }

    /// Where a tree is checked out.
    pub fn tree_folder(&self, tree: Digest) -> String {
        format!("{}/{tree}", self.trees_folder())
    }

    /// Where a path is that services or templates write to, and that outlives releases.
    pub fn shared(&self, path: &str) -> String {
        format!("{}/shared/{path}", self.folder)
    }
}
