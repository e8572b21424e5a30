//! The turns of the builds on one node, in the order in which they came.

use super::log::BuildLog;
use regrow_model::Name;
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, Semaphore, SemaphorePermit};

/// With one, a build that hangs would hold up all other apps.
const BUILDS_MAX: usize = 2;
/// A deploy can have several builds. The results of the first must outlast the upload for the next.
const RESULTS_KEPT: Duration = Duration::from_secs(30);

pub(crate) struct BuildQueue {
    places: Semaphore,
    apps: Mutex<BTreeMap<Name, Activity>>,
}

/// The permission to build an app, until it is dropped.
pub(super) struct Turn<'a> {
    _folder: OwnedMutexGuard<()>,
    _place: SemaphorePermit<'a>,
}

/// Keeps the unreleased files of an app, until it is dropped.
pub(super) struct FileLease<'a> {
    queue: &'a BuildQueue,
    app: Name,
}

#[derive(Default)]
struct Activity {
    /// An app has one build at a time, because its builds share a folder with caches.
    folder: Arc<AsyncMutex<()>>,
    leases: usize,
    released_at: Option<Instant>,
}

impl BuildQueue {
    pub(super) fn keep_files(&self, app: &Name) -> FileLease<'_> {
        self.with_activity(app, |activity| activity.leases += 1);
        FileLease { queue: self, app: app.clone() }
    }

    /// Whether a build may need files of the app that no release has.
    pub(crate) fn needs_files_of(&self, app: &Name) -> bool {
        lock(&self.apps).get(app).is_some_and(Activity::needs_files)
    }

    pub(super) async fn turn(&self, app: &Name, log: &BuildLog) -> Turn<'_> {
        let folder = self.with_activity(app, |activity| activity.folder.clone());
        if folder.try_lock().is_err() || self.places.available_permits() == 0 {
            log.say("Waiting for other builds on this node.");
        }
        let folder = folder.lock_owned().await;
        Turn { _folder: folder, _place: self.places.acquire().await.expect("it is never closed") }
    }

    /// `None`: a build uses the app's folder.
    pub(crate) fn try_lock_folder(&self, app: &Name) -> Option<OwnedMutexGuard<()>> {
        self.with_activity(app, |activity| activity.folder.clone().try_lock_owned().ok())
    }

    fn with_activity<T>(&self, app: &Name, change: impl FnOnce(&mut Activity) -> T) -> T {
        let mut apps = lock(&self.apps);
        apps.retain(|_, activity| Arc::strong_count(&activity.folder) > 1 || activity.needs_files());
        change(apps.entry(app.clone()).or_default())
    }
}

impl Default for BuildQueue {
    fn default() -> BuildQueue {
        BuildQueue { places: Semaphore::new(BUILDS_MAX), apps: Mutex::default() }
    }
}

impl Activity {
    fn needs_files(&self) -> bool {
        self.leases > 0 || self.released_at.is_some_and(|at| at.elapsed() < RESULTS_KEPT)
    }
}

impl Drop for FileLease<'_> {
    fn drop(&mut self) {
        self.queue.with_activity(&self.app, |activity| {
            activity.leases -= 1;
            activity.released_at = Some(Instant::now());
        });
    }
}
