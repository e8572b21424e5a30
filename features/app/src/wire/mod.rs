//! The requests and responses about apps. `api` lists their routes.

pub mod builds;

use crate::decide::default_spec::Settings;
use regrow_app_planner::{Health, UploadSettings};
use regrow_model::app::{Project, ReleaseId};
use regrow_model::database::DatabaseChange;
use regrow_model::spec::Engine;
use regrow_model::{Digest, Domain, Name, Time};
use regrow_plan::Difference;
use regrow_proxy_planner::RouteStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// So much of the end of a build's output is kept with its release.
pub const BUILD_OUTPUT_BYTES_MAX: usize = 32 << 10;

/// The advice for a site that responds with status 400.
pub(crate) const BAD_REQUEST_ADVICE: &str = "if it is a Django app, add the domain to ALLOWED_HOSTS, and check that DEBUG is off. \
    If that response is intended, give the group a `check`";

/// Which commit is meant.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CommitChoice")]
pub struct Revision {
    /// The first digits of a commit of the history. For a diff also a branch, a tag or a full id.
    pub revision: Option<String>,
}

/// The body of a rollback.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    /// See [`Revision::revision`].
    pub revision: Option<String>,
    /// Instances may start without the data that they have now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub orphan_data: bool,
}

/// The body of a pause.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "AppPause")]
pub struct Pause {
    /// The reason, for others.
    pub why: String,
}

/// The changes that a commit would make.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Diff {
    /// The commit.
    pub commit: ReleaseId,
    /// Object by object.
    pub differences: Vec<Difference>,
    /// Why it would be refused.
    pub refused: Option<String>,
    /// The app's variables that would be set, changed or removed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub variables: BTreeSet<String>,
}

/// An app as it runs; empty before its first release.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AppDetails {
    /// The time of this response.
    #[serde(default)]
    pub at: Option<Time>,
    /// The name of its records, which the other routes take. It differs from the app's name after a rename.
    #[serde(default)]
    pub id: Option<Name>,
    /// The format of the agent's release. A client of another one would misread these settings.
    #[serde(default)]
    pub format: u32,
    /// The names of its variables.
    #[serde(default)]
    pub variables: BTreeSet<String>,
    /// The engines of its databases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub engines: Vec<regrow_model::spec::Engine>,
    /// Its sizes and domains.
    pub settings: Settings,
    /// Its routes.
    pub routes: Vec<RouteStatus>,
    /// The project that it comes from.
    #[serde(default)]
    pub origin: Origin,
    /// Whether its current release works, with its newest secrets.
    #[serde(default)]
    pub health: Health,
    /// Its groups that have no healthy instance.
    #[serde(default)]
    pub groups_down: Vec<Name>,
    /// A line for each database that keeps its earlier version until an absent replica is back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub postponed: Vec<String>,
    /// The means of the agent that responds.
    #[serde(default)]
    pub builder: builds::BuilderFacts,
    /// The versions of its runtime, if the nodes have built its current release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<regrow_model::app::BuildRecord>,
}

/// The source of an app from a folder; empty for a new app.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Origin {
    /// Its project, if a client has reported one.
    pub project: Option<Project>,
    /// The subjects of its last healthy releases, which begin with their commits by default.
    pub subjects: Vec<String>,
    /// Its name as a copy.
    #[serde(rename = "as")]
    pub copy: Option<Name>,
    /// Only its data is left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
}

/// An upload that is to be deployed. It can have secrets, so it has no `Debug`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRelease {
    /// Its files.
    pub tree: Digest,
    /// As the client says. The audit log has the caller.
    pub author: String,
    /// One line about it.
    pub subject: String,
    /// The flags that the deploy keeps.
    #[serde(default, skip_serializing_if = "UploadSettings::is_empty")]
    pub settings: UploadSettings,
    /// See [`AppDetails::format`].
    #[serde(default)]
    pub format: u32,
    /// Turns the app's sandbox on or off, unless its spec has the key. Default: as it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<bool>,
    /// Variables to set in this release. The others stay.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
    /// The values of secrets in this release, by their names in its spec.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<Name, String>,
    /// The project that it comes from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<Project>,
    /// [`AppDetails::at`] before its build. It is refused if a later commit has been deployed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_at: Option<Time>,
    /// The tags of all images are looked up again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pull: bool,
    /// The app gets a database of each of these engines, unless it has one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub databases: Vec<Engine>,
    /// The end of the output of its builds.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub build_output: String,
}

/// An upload that waits for its rollout.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Queued {
    /// Its id in the history.
    pub commit: ReleaseId,
    /// Its changes to the release that runs now.
    pub differences: Vec<Difference>,
    /// The store's revision that has it.
    pub revision: Option<regrow_model::Revision>,
    /// When it was queued, by the agent's clock.
    #[serde(default)]
    pub at: Option<Time>,
    /// The variables that it sets, changes or removes.
    #[serde(default)]
    pub variables: BTreeSet<String>,
    /// The groups that do not get one of those: databases, and groups whose spec sets it.
    #[serde(default)]
    pub unreached: BTreeSet<Name>,
    /// The groups of its release commands, if they will run.
    #[serde(default)]
    pub commands: Vec<Name>,
}

/// A change of an app's settings. It can have secrets, so it has no `Debug`.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewChange {
    /// As the client says. Default: the caller.
    pub author: String,
    /// `null` removes a variable.
    pub variables: BTreeMap<String, Option<String>>,
    /// Restart the app's databases with its variables too.
    pub databases: bool,
    /// Domains to serve.
    pub add_domains: Vec<Domain>,
    /// Domains not to serve any more.
    pub remove_domains: Vec<Domain>,
    /// By the names of the databases in the app.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub change_databases: BTreeMap<Name, DatabaseChange>,
    /// Add a database although the app's own `DATABASE_URL` or `REDIS_URL` hides it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_variable: bool,
}

/// The effects that a [`NewChange`] would have.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ChangePlan {
    /// Object by object. It is empty before the app's first healthy release.
    pub differences: Vec<Difference>,
    /// The groups that would not get a changed variable: databases, and groups whose spec sets it.
    pub unreached: BTreeSet<Name>,
}

/// The result of a [`NewChange`].
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Amended {
    /// `None`: the app has no healthy release yet, and its next deploy gets the change.
    pub queued: Option<Queued>,
}

/// The response of a site to a request for its first page.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SiteResponse {
    /// Its route.
    pub route: Name,
    /// `None`: there was no response.
    pub status: Option<u16>,
    /// Why there was none.
    pub error: Option<String>,
    /// No check says that the site works, so an error counts as a failure.
    pub is_only_evidence: bool,
}

impl Diff {
    /// From the differences, or the reason of a refusal.
    pub fn new(commit: ReleaseId, result: Result<Vec<Difference>, impl std::error::Error>) -> Diff {
        Diff {
            commit,
            refused: result.as_ref().err().map(ToString::to_string),
            differences: result.unwrap_or_default(),
            variables: BTreeSet::new(),
        }
    }
}
