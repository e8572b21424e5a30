//! Deploys from a folder. The first upload creates the deploy, and each one is queued like a commit.

use super::deploy::Deploy;
use super::edit::Edit;
use super::history::{self, Fetched};
use super::settings;
use crate::AppError;
use regrow_model::app::{App, AppState, CommitInfo, Project, ReleaseId, Source, WantedApp};
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::secret::SealedValue;
use regrow_model::{CauseId, Domain, Name, Recorded, Time, View};
use regrow_scheduler::{data, secret};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A folder that a node has received.
#[derive(Clone, Debug, PartialEq)]
pub struct Upload {
    /// Its entry in the history.
    pub info: CommitInfo,
    /// The deploy's folder on the nodes, if this upload creates it.
    pub folder: String,
    /// Its flags.
    pub settings: UploadSettings,
    /// The project that it comes from, if the client says so.
    pub project: Option<Project>,
    /// When its command began, by the clock of an agent.
    pub began_at: Option<Time>,
    /// The new secrets that its change of settings names.
    pub values: BTreeMap<Name, SealedValue>,
}

/// The flags of `regrow deploy` that become settings of the deploy. Those that are not given stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UploadSettings {
    /// The name of the copy. Each upload of a copy has it.
    #[serde(rename = "as")]
    pub copy: Option<Name>,
    /// The domain of the copy.
    pub domain: Vec<Domain>,
    /// For a Compose file, the name of its `--env-file`.
    pub env_file: Option<String>,
}

impl UploadSettings {
    /// Whether none is given.
    pub fn is_empty(&self) -> bool {
        *self == UploadSettings::default()
    }

    fn applied_to(&self, old: &WantedApp, cause: &CauseId) -> WantedApp {
        let mut new = old.clone();
        if let Some(copy) = &self.copy {
            new.set_copy(copy, &self.domain);
        }
        new.env_file = self.env_file.clone().or(new.env_file);
        if new != *old {
            new.cause = cause.clone();
        }
        new
    }
}

impl Deploy<'_> {
    /// Calls `work` with the deploy that an upload goes to, as it is with `settings`. If there is none, it gets a new one in `folder`.
    ///
    /// Errors: `FromGit`, `OtherApp`, `Paused`.
    pub fn for_upload<T>(
        view: &View,
        name: &Name,
        folder: &str,
        settings: &UploadSettings,
        cause: &CauseId,
        work: impl FnOnce(Deploy<'_>) -> T,
    ) -> Result<T, AppError> {
        let wanted = &WantedApp::of_folder(folder, cause.clone());
        let state = &AppState::default();
        let deploy = Deploy::of(view, name).unwrap_or(Deploy(App { view, name, wanted, state }));
        match (deploy.wanted.source, &deploy.state.paused) {
            _ if App::named(view, name).is_some_and(|other| other.name != name) => {
                Err(AppError::NameTaken(name.clone()))
            }
            (Source::Git, _) => Err(AppError::FromGit(name.clone())),
            _ if view.apps.contains_key(name) && deploy.wanted.copy() != settings.copy.as_ref() => {
                Err(AppError::OtherApp(name.clone()))
            }
            (Source::Upload, Some(why)) => Err(AppError::Paused { deploy: name.clone(), why: why.clone() }),
            (Source::Upload, None) => {
                Ok(work(Deploy(App { wanted: &settings.applied_to(deploy.wanted, cause), ..*deploy })))
            }
        }
    }
}

impl Upload {
    /// The transaction that queues it.
    pub fn work_out(&self, view: &View, name: &Name, cause: &CauseId, now: Time) -> Result<Recorded, AppError> {
        regrow_model::format::require_current(view)?;
        Deploy::for_upload(view, name, &self.folder, &self.settings, cause, |deploy| {
            if let Some(newer) = self.overtaken_by(deploy) {
                return Err(AppError::Overtaken(newer.clone()));
            }
            let mut edit = Edit::new(deploy, cause.clone(), now);
            if view.apps.get(name).is_none_or(|old| **old != *deploy.wanted) {
                edit.recorded.changes.push(Change::Put(Record::DesiredApp(name.clone(), deploy.wanted.clone().into())));
            }
            edit.add(secret::variables::store(view, name, &self.values, now)?);
            if deploy.state.current.is_none() && self.info.change.is_some() {
                edit.state.first_settings = Some(deploy.inputs(self.info.change.as_deref())?.settings);
            }
            if !view.apps.contains_key(name) {
                edit.state.renamed = data::removed_app(view, name).and_then(|removed| removed.renamed.clone());
            }
            // To deploy the same files again is to ask for another try.
            edit.state.failed = None;
            if let Some(project) = &self.project {
                edit.state.next_project = Some((self.info.id.clone(), project.clone()));
                // The app keeps its variables even if its first release fails.
                if deploy.state.current.is_none() {
                    edit.state.project = Some(project.clone());
                }
            }
            history::add(&mut edit, &Fetched { commits: vec![self.info.clone()], continues: true });
            edit.event(EventKind::DeployAsked, &format!("{} was uploaded", deploy.title(&self.info.id)));
            Ok(edit.finish())
        })?
    }

    /// The later commit that another upload has brought since this one began. Its build was only quicker.
    fn overtaken_by<'a>(&self, deploy: Deploy<'a>) -> Option<&'a ReleaseId> {
        let state = deploy.state;
        let (upload, project) = match &state.next_project {
            Some((upload, project)) => (upload, project),
            None => (state.head.as_ref()?, state.project.as_ref()?),
        };
        let other = state.commit(upload).filter(|commit| !commit.verdict.is_bad() && commit.info.upload.is_some())?;
        let repository = project.repository.as_ref()?;
        let is_later = repository.committed_at? > self.project.as_ref()?.repository.as_ref()?.committed_at?;
        if is_later && other.at > self.began_at? { repository.head.as_ref() } else { None }
    }
}

/// Removes a deploy from a folder with all its objects. Their data stays on the nodes.
pub(super) fn remove(deploy: Deploy<'_>, cause: &CauseId) -> Result<Recorded, AppError> {
    match (deploy.wanted.source, &deploy.wanted.preview_of) {
        (Source::Upload, _) => Ok(settings::remove_with_objects(deploy, cause)),
        (Source::Git, Some(parent)) => Err(AppError::Preview { deploy: deploy.name.clone(), parent: parent.clone() }),
        (Source::Git, None) => Err(AppError::FromGit(deploy.name.clone())),
    }
}
