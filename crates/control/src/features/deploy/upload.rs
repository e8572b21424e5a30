//! Deploys from a folder. The first upload creates the deploy, and each one is queued like a commit.

use super::edit::Edit;
use super::error::DeployError;
use super::history::{self, Fetched};
use super::records::Deploy;
use super::settings;
use crate::apply::applied::Applied;
use regrow_model::deploy::{CommitInfo, DeployState, Source};
use regrow_model::event::EventKind;
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Name, Recorded, Time, View, desired};

/// A folder that a node has received.
#[derive(Clone, Debug, PartialEq)]
pub struct Upload {
    /// Its entry in the history.
    pub info: CommitInfo,
    /// The deploy's folder on the nodes, if this upload creates it.
    pub folder: String,
}

impl Deploy<'_> {
    /// Calls `work` with the deploy that an upload goes to. If there is none, it gets a new one in `folder`.
    ///
    /// Errors: `FromGit`, `Paused`.
    pub fn for_upload<T>(
        view: &View,
        name: &Name,
        folder: &str,
        cause: &CauseId,
        work: impl FnOnce(Deploy<'_>) -> T,
    ) -> Result<T, DeployError> {
        let (wanted, state) = (&desired::Deploy::of_folder(folder, cause.clone()), &DeployState::default());
        let deploy = Deploy::of(view, name).unwrap_or(Deploy { view, name, wanted, state });
        match (deploy.wanted.source, &deploy.state.paused) {
            (Source::Git, _) => Err(DeployError::FromGit(name.clone())),
            (Source::Folder, Some(why)) => Err(DeployError::Paused { deploy: name.clone(), why: why.clone() }),
            (Source::Folder, None) => Ok(work(deploy)),
        }
    }
}

impl Upload {
    /// The transaction that queues it.
    pub fn work_out(&self, view: &View, name: &Name, cause: &CauseId, now: Time) -> Result<Recorded, DeployError> {
        Deploy::for_upload(view, name, &self.folder, cause, |deploy| {
            let mut edit = Edit::new(deploy, cause.clone(), now);
            if !view.deploys.contains_key(name) {
                edit.recorded
                    .changes
                    .push(Change::Put(Record::DesiredDeploy(name.clone(), deploy.wanted.clone().into())));
            }
            // To deploy the same files again is to ask for another try.
            edit.state.failed = None;
            history::add(&mut edit, &Fetched { commits: vec![self.info.clone()], continues: true });
            edit.event(EventKind::DeployAsked, &format!("{} was uploaded", deploy.title(&self.info.id)));
            edit.finish()
        })
    }
}

/// Removes a deploy from a folder with all its objects. Their data stays on the nodes.
pub(super) fn remove(deploy: Deploy<'_>, cause: &CauseId) -> Result<Recorded, DeployError> {
    if deploy.wanted.source == Source::Git {
        return Err(DeployError::FromGit(deploy.name.clone()));
    }
    let mut applied = Applied::default();
    for object in deploy.view.defined().filter(|object| deploy.owns(object)) {
        applied.undefine(deploy.view, &object, cause);
    }
    settings::remove(deploy, cause, &mut applied);
    Ok(applied.recorded)
}
