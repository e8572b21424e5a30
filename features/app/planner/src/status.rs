//! A deploy as the commands, the API and the web page show it.

use super::deploy::Deploy;
use super::health::{self, Health};
use super::step::Step;
use super::{history, variables};
use regrow_database_planner::{DatabaseInstallation, DatabaseStatus};
use regrow_model::app::{
    App, Commit, Fingerprint, Phase, Prefix, Project, ReleaseId, Rollout, SandboxChoice, Source, Verdict,
};
use regrow_model::database::archive_group;
use regrow_model::{Domain, InstanceId, Kind, Name, Ref, Revision, Time, format};
use regrow_plan::Difference;
use regrow_scheduler::canary::CanaryStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A deploy at a glance.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeployStatus {
    /// Its name.
    pub name: Name,
    /// Its name from `regrow app rename`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renamed: Option<Name>,
    /// Where its releases come from.
    #[serde(default)]
    pub source: Source,
    /// Its branch, or the pattern of its tags; empty for a folder.
    pub branch: String,
    /// The deploy whose preview it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview_of: Option<Name>,
    /// The last commit that became healthy.
    pub commit: Option<ReleaseId>,
    /// One word for the whole.
    pub state: Progress,
    /// What it does or what is wrong, a line each, the most important first.
    pub notes: Vec<String>,
}

/// The state of a deploy. If several apply, it is the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Progress {
    /// A commit is being rolled out or back, or is about to be.
    Deploying,
    /// An operator has paused it.
    Paused,
    /// The last fetch failed.
    Unreachable,
    /// The head of the branch was refused or rolled back, or a group of the current release fails.
    Failed,
    /// Something was changed by hand.
    Drifted,
    /// The head of the branch runs.
    Current,
}

/// All that is known of a deploy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DeployDetails {
    /// The summary.
    #[serde(flatten)]
    pub status: DeployStatus,
    /// The store's revision that this is of.
    pub revision: Revision,
    /// Whether it runs in a sandbox, unless its spec says so.
    #[serde(default)]
    pub sandbox: SandboxChoice,
    /// Its name as a copy.
    #[serde(default, rename = "as", skip_serializing_if = "Option::is_none")]
    pub copy: Option<Name>,
    /// Recognises the folder that it was deployed from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<Fingerprint>,
    /// The entry of the history that runs. For an app from git, `commit` has the files of that entry.
    #[serde(default)]
    pub release: Option<ReleaseId>,
    /// The progress of `rollout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,
    /// The release commands of the newest release.
    #[serde(default)]
    pub commands: Vec<Ref>,
    /// The groups that restart only when they are named.
    #[serde(default)]
    pub databases: BTreeSet<Name>,
    /// The databases that Regrow runs for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub managed_databases: Vec<DatabaseStatus>,
    /// The database whose programs its next release waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub installation: Option<DatabaseInstallation>,
    /// The groups and jobs whose output is its log.
    #[serde(default)]
    pub log_owners: BTreeSet<Name>,
    /// The domains of its routes.
    #[serde(default)]
    pub domains: BTreeSet<Domain>,
    /// Its repository.
    pub git: String,
    /// Its commits are built.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub build: bool,
    /// The newest commit of its branch.
    pub head: Option<ReleaseId>,
    /// The commit that is being rolled out or back.
    #[serde(default)]
    pub rollout: Option<ReleaseId>,
    /// A fetch was asked for and has not ended.
    pub fetching: bool,
    /// What belongs to it.
    pub objects: Vec<Ref>,
    /// What reverting the changes by hand would do.
    pub drift: Vec<Difference>,
    /// The canaries of its groups' newest versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub canaries: Vec<CanaryStatus>,
    /// The newest first.
    pub commits: Vec<Commit>,
}

impl Progress {
    /// Every state.
    pub const ALL: [Progress; 6] =
        [Self::Deploying, Self::Paused, Self::Unreachable, Self::Failed, Self::Drifted, Self::Current];

    /// The word for people.
    pub fn as_str(self) -> &'static str {
        match self {
            Progress::Deploying => "deploying",
            Progress::Paused => "paused",
            Progress::Unreachable => "unreachable",
            Progress::Failed => "failed",
            Progress::Drifted => "drifted",
            Progress::Current => "current",
        }
    }
}

impl DeployDetails {
    /// Whether Regrow has added this group for one of the app's databases.
    pub fn is_managed(&self, group: &Name) -> bool {
        self.managed_databases
            .iter()
            .any(|database| database.group == *group || archive_group(&database.group) == *group)
    }

    /// The start of its objects' names.
    pub fn prefix(&self) -> Prefix<'_> {
        Prefix::new(&self.status.name, self.copy.as_ref())
    }

    /// The full names of its objects of one kind.
    pub fn names(&self, kind: Kind) -> impl Iterator<Item = &Name> {
        self.objects.iter().chain(&self.commands).filter(move |object| object.kind == kind).map(|object| &object.name)
    }

    /// The full id of the instance that a user means.
    pub fn find_instance(&self, id: &InstanceId) -> Option<InstanceId> {
        Some(InstanceId { group: self.find(Kind::Group, id.group.as_str())?.clone(), slot: id.slot })
    }

    /// The full name of the object that a user means.
    pub fn find(&self, kind: Kind, word: &str) -> Option<&Name> {
        self.prefix().find(self.names(kind), word)
    }
}

impl DeployStatus {
    /// Its name for people.
    pub fn shown_name(&self) -> &Name {
        self.renamed.as_ref().unwrap_or(&self.name)
    }

    /// As `main at 3f9a1c07`.
    pub fn position(&self) -> String {
        match (self.source, &self.commit) {
            (Source::Git, Some(commit)) => format!("{} at {commit}", self.branch),
            (Source::Git, None) => format!("{}, no commit yet", self.branch),
            (Source::Upload, Some(commit)) => format!("on release {commit}"),
            (Source::Upload, None) => "without a release".to_owned(),
        }
    }
}

impl<'a> Deploy<'a> {
    /// The summary.
    pub fn status(self, now: Time) -> DeployStatus {
        let commit = match self.wanted.source {
            Source::Git => self.code_commit().cloned(),
            Source::Upload => self.state.current.as_ref().map(|current| current.commit.clone()),
        };
        let name = self.name.clone();
        let branch = self.wanted.git().map(|git| git.tag.as_ref().unwrap_or(&git.branch).clone()).unwrap_or_default();
        DeployStatus {
            name,
            renamed: self.state.renamed.clone(),
            source: self.wanted.source,
            branch,
            preview_of: self.wanted.preview_of.clone(),
            commit,
            state: self.progress(),
            notes: self.notes(now),
        }
    }

    /// The summary, the history and the drift.
    pub fn details(self, now: Time) -> DeployDetails {
        let coming = self.state.rollout.as_ref().and_then(|rollout| self.release(rollout.release));
        DeployDetails {
            status: self.status(now),
            revision: self.view.revision,
            sandbox: self.settings().sandbox,
            copy: self.wanted.copy().cloned(),
            fingerprint: self.state.project.as_ref().map(Project::fingerprint),
            release: self.state.current.as_ref().map(|current| current.commit.clone()),
            step: self.step(),
            log_owners: self.log_owners(),
            commands: coming.unwrap_or(self.current()).commands.keys().cloned().collect(),
            databases: variables::databases(self.applied()),
            managed_databases: DatabaseStatus::of_app(*self),
            installation: self.installation(),
            domains: self.applied().routes().flat_map(|(_, route)| route.domain.clone()).collect(),
            git: self.wanted.git().map(|git| git.git.clone()).unwrap_or_default(),
            build: self.wanted.builds_commits(),
            head: self.state.head.clone(),
            rollout: self.state.rollout.as_ref().map(|rollout| rollout.commit.clone()),
            fetching: self.state.fetches_asked > self.state.fetches_done,
            objects: self.applied().objects.keys().cloned().collect(),
            drift: self.drift(now),
            canaries: (self.applied().objects.keys())
                .filter(|object| object.kind == Kind::Group)
                .filter_map(|object| CanaryStatus::of(self.view, &object.name, now))
                .collect(),
            commits: self.history().rev().cloned().collect(),
        }
    }

    /// How far its latest commit is.
    pub fn progress(self) -> Progress {
        let state = self.state;
        let awaits_fetch = state.head.is_none() && state.fetch_error.is_none();
        let applies = |progress: &Progress| match progress {
            Progress::Deploying => {
                state.rollout.is_some()
                    || state.back.is_some()
                    || history::next_to_build(state).is_some()
                    || awaits_fetch
            }
            Progress::Paused => state.paused.is_some(),
            Progress::Unreachable => state.fetch_error.is_some(),
            Progress::Failed => self.failed_head().is_some() || self.failing_groups().next().is_some(),
            Progress::Drifted => !state.drift.is_empty(),
            Progress::Current => true,
        };
        Progress::ALL.into_iter().find(applies).unwrap_or(Progress::Current)
    }

    /// Whether it has no commit to run, or could never fetch the source that its settings name. Otherwise a deploy that
    /// fails goes on running a healthy commit of that source.
    pub fn has_never_worked(self) -> bool {
        match self.progress() {
            // A broken branch is no fault of the cluster.
            _ if self.wanted.preview_of.is_some() => false,
            // No spec asks for an app from a folder, and its user has seen the failure.
            Progress::Failed => self.state.current.is_none() && self.wanted.source.is_git(),
            Progress::Unreachable => self.state.current.is_none() || self.state.head.is_none(),
            Progress::Deploying | Progress::Paused | Progress::Drifted | Progress::Current => false,
        }
    }

    /// Whether the last fetch failed, or the last commit with a verdict. A commit that is being tried has mended nothing yet.
    pub fn is_failing(self) -> bool {
        let mut verdicts = self.history().map(|commit| commit.verdict);
        let last = verdicts.rfind(|verdict| !verdict.is_pending() && *verdict != Verdict::Skipped);
        self.state.fetch_error.is_some() || last.is_some_and(|verdict| verdict.is_bad())
    }

    /// The newest commit, if it was refused or rolled back.
    pub fn failed_head(self) -> Option<&'a Commit> {
        self.state.commit(self.state.head.as_ref()?).filter(|head| head.verdict.is_bad())
    }

    /// For an app that runs without a sandbox although nobody has chosen that, the way to choose.
    pub fn sandbox_advice(self) -> Option<&'static str> {
        let release = self.current();
        let is_exposed = release.own_groups().any(|(_, group)| group.app_sandbox.is_none());
        let advice = match self.wanted.source {
            Source::Upload => "`regrow deploy --sandbox` gives it one, and `--sandbox=false` keeps it so",
            Source::Git => "`sandbox: true` in its spec gives it one, and `sandbox: false` keeps it so",
        };
        (is_exposed && release.settings.sandbox == SandboxChoice::Undecided).then_some(advice)
    }

    fn notes(self, now: Time) -> Vec<String> {
        let App { name, state, .. } = *self;
        let mut notes = Vec::from_iter(state.rollout.as_ref().map(|rollout| self.activity(rollout, now)));
        match (history::next_to_build(state), format::require_current(self.view)) {
            (Some(_), Err(_)) => notes.push("it waits for the end of the upgrade; see `regrow doctor`".to_owned()),
            (Some(id), Ok(())) if self.wanted.builds_commits() => notes.push(format!("building {id}")),
            _ => {}
        }
        if let Some(DatabaseInstallation { group, step }) = self.installation() {
            notes.push(format!("installing the programs of the database {group}: {step}"));
        }
        notes.extend(state.paused.iter().map(|why| format!("paused until `regrow deploy resume {name}`: {why}")));
        notes.extend(state.fetch_error.clone());
        notes.extend(self.failed_head().map(|head| format!("{} was {}", self.title(&head.info.id), head.summary())));
        notes.extend(self.failing_groups());
        notes.extend(self.postponed_updates());
        match history::queued(state).count() {
            0 => {}
            1 => notes.push(format!("1 {} is queued", self.wanted.source.noun())),
            count => notes.push(format!("{count} {}s are queued", self.wanted.source.noun())),
        }
        notes.extend(state.drift.keys().map(|object| match *object == self.object() {
            true => format!("files were edited by hand; see `regrow deploy diff {name}`"),
            false => format!("{object} was changed by hand; see `regrow deploy diff {name}`"),
        }));
        notes.extend(self.stopped().map(|group| {
            let end =
                if state.sizes.contains_key(&group.name) { "`regrow scale` starts it" } else { "a commit changes it" };
            format!("{group} was stopped by hand, and stays so until {end}")
        }));
        match super::rootless_user(self.view) {
            Some(user) => notes.push(format!("it runs as the user {user}; a sandbox needs an agent that is root")),
            None => notes.extend(self.sandbox_advice().map(|advice| format!("it runs without a sandbox; {advice}"))),
        }
        notes.extend(
            self.checkouts()
                .find_map(|(node, checkout)| Some(format!("node/{node}: {}", checkout.errors.values().next()?))),
        );
        notes.extend(state.status_error.clone());
        notes.extend(
            state
                .without_preview
                .map(|count| format!("matching branches without a preview: {count}; see `previews.max`")),
        );
        let domain = self.wanted.domain().first().map(|domain| format!(" at {domain}")).unwrap_or_default();
        notes.extend(self.wanted.preview_of.iter().map(|parent| format!("a preview of deploy/{parent}{domain}")));
        notes.extend(state.renamed.iter().map(|new| format!("the app is now called {new}")));
        notes.iter().filter_map(|note| note.lines().next()).map(str::to_owned).collect()
    }

    fn installation(self) -> Option<DatabaseInstallation> {
        // A record keeps its step if the release is given up meanwhile.
        history::next_to_build(self.state)?;
        let mut own = self.view.databases.iter().filter(|(_, record)| record.app == *self.name);
        own.find_map(|(group, record)| Some(DatabaseInstallation { group: group.clone(), step: record.installation? }))
    }

    fn activity(self, rollout: &Rollout, now: Time) -> String {
        let verb = if rollout.phase == Phase::RollingBack { "rolling back" } else { "deploying" };
        let health = self.release(rollout.release).map(|release| health::of_rollout(self, rollout, release, now));
        let why = match &health {
            _ if self.is_held(now) => "waits while the cluster is paused",
            Some(Health::Waiting(why) | Health::Failed(why)) => why,
            Some(Health::Healthy) | None => "healthy so far",
        };
        format!("{verb} {}: {why}", rollout.commit)
    }
}
