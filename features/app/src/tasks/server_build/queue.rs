//! The turns of the builds on one node.

use super::log::BuildLog;
use regrow_model::Name;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// With one, a build that hangs would hold up all other apps. An app has one build at a time, because those share its caches.
const BUILDS_MAX: usize = 2;
/// A deploy can have several builds. The results of the first must outlast the upload for the next.
const RESULTS_KEPT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct BuildQueue(watch::Sender<BTreeMap<Name, Activity>>);

/// The permission to build an app, until it is dropped.
pub(crate) struct Turn<'a> {
    queue: &'a BuildQueue,
    app: Name,
}

/// Keeps the unreleased files of an app, until it is dropped.
pub(crate) struct FileLease<'a> {
    queue: &'a BuildQueue,
    app: Name,
}

#[derive(Default)]
struct Activity {
    has_turn: bool,
    leases: usize,
    released_at: Option<Instant>,
}

impl BuildQueue {
    pub(crate) fn keep_files(&self, app: &Name) -> FileLease<'_> {
        self.change(app, |activity| activity.leases += 1);
        FileLease { queue: self, app: app.clone() }
    }

    /// Whether a build may need files of the app that no release has.
    pub(crate) fn needs_files_of(&self, app: &Name) -> bool {
        self.0.borrow().get(app).is_some_and(Activity::needs_files)
    }

    pub(super) async fn turn(&self, app: &Name, log: &BuildLog) -> Turn<'_> {
        let mut changes = self.0.subscribe();
        let mut is_announced = false;
        loop {
            if let Some(turn) = self.try_turn(app) {
                return turn;
            }
            if !std::mem::replace(&mut is_announced, true) {
                log.say("Waiting for another build on this node.");
            }
            let _ = changes.changed().await;
        }
    }

    pub(crate) fn try_turn(&self, app: &Name) -> Option<Turn<'_>> {
        let is_granted = self.0.send_if_modified(|apps| {
            let has_room = apps.values().filter(|activity| activity.has_turn).count() < BUILDS_MAX;
            has_room && !std::mem::replace(&mut apps.entry(app.clone()).or_default().has_turn, true)
        });
        is_granted.then(|| Turn { queue: self, app: app.clone() })
    }

    fn change(&self, app: &Name, change: impl FnOnce(&mut Activity)) {
        self.0.send_modify(|apps| {
            change(apps.entry(app.clone()).or_default());
            apps.retain(|_, activity| activity.has_turn || activity.needs_files());
        });
    }
}

impl Activity {
    fn needs_files(&self) -> bool {
        self.leases > 0 || self.released_at.is_some_and(|at| at.elapsed() < RESULTS_KEPT)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.queue.change(&self.app, |activity| activity.has_turn = false);
    }
}

impl Drop for FileLease<'_> {
    fn drop(&mut self) {
        self.queue.change(&self.app, |activity| {
            activity.leases -= 1;
            activity.released_at = Some(Instant::now());
        });
    }
}
