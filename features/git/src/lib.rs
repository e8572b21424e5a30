//! Apps from git: fetching and building commits, webhooks, the statuses at the forge, and the files of previews.
//!
//! For each such app the leader runs `fetcher`, `reporter` and the builder of `regrow_app`. They do not wait for each other: a
//! forge that is down holds up no rollout.

mod api;
mod client;
mod commits;
mod diff;
mod tasks;

use client::{BuildFolder, GitError, Mirror, Remote};
use futures_util::future::BoxFuture;
use regrow_agent::Feature;
use regrow_agent::task::TaskSet;
use regrow_api::AgentError;
use regrow_app::GitSource;
use regrow_app::context::{Context, Task};
use regrow_app::tasks::builder;
use regrow_app::wire::{Diff, Revision};
use regrow_model::Name;
use regrow_model::app::WantedApp;
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The mirrors and build folders of one agent.
pub struct Repositories {
    apps: Arc<Context>,
    mirrors: Mutex<BTreeMap<Name, Arc<Mirror>>>,
    builds: BuildFolder,
    /// A slow branch must not hold up a release.
    preview_builds: BuildFolder,
}

/// Starts the webhooks and the clean-up of previews.
pub fn start(repositories: &Repositories) -> Feature {
    let apps = &repositories.apps;
    let previews = regrow_agent::Task::new("previews", apps.clone(), tasks::previews::run);
    let apis = if apps.agent.is_worker() { Vec::new() } else { vec![api::webhook::api(apps.clone())] };
    Feature { tasks: vec![previews.every(tasks::previews::PERIOD)], apis, ..Feature::default() }
}

impl Repositories {
    /// Each mirror is opened at its first use.
    pub fn new(apps: Arc<Context>) -> Arc<Repositories> {
        let folder = apps.agent.data.join("commit-builds");
        Arc::new(Repositories {
            apps,
            mirrors: Mutex::default(),
            builds: BuildFolder::new(&folder.join("releases")),
            preview_builds: BuildFolder::new(&folder.join("previews")),
        })
    }

    fn mirror(&self, app: &Name) -> Arc<Mirror> {
        let open = || Arc::new(Mirror::open(self.apps.mirrors.join(app.as_str())));
        lock(&self.mirrors).entry(app.clone()).or_insert_with(open).clone()
    }

    async fn remote<'a>(&self, deploy: &'a WantedApp) -> Result<Remote<'a>, GitError> {
        let spec = deploy.git().ok_or(GitError::FromFolder)?;
        let token = self.apps.secret(deploy, "token", spec.token.as_ref()).await?;
        let ssh_key = self.apps.secret(deploy, "ssh_key", spec.ssh_key.as_ref()).await?;
        Ok(Remote { spec, root: &deploy.root, token, ssh_key })
    }
}

impl GitSource for Repositories {
    fn spawn(self: Arc<Self>, task: &Task, running: &mut TaskSet<Option<()>>) {
        running.spawn(builder::run(task.clone(), self.clone()));
        running.spawn(tasks::fetcher::run(task.clone(), self));
        running.spawn(tasks::reporter::run(task.clone()));
    }

    fn diff(&self, app: Name, revision: Revision) -> BoxFuture<'_, Result<Diff, AgentError>> {
        Box::pin(diff::of_revision(self, app, revision))
    }

    fn forget(&self, app: &Name) {
        self.mirror(app).clear();
        lock(&self.mirrors).remove(app);
    }
}
