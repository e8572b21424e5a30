//! Removes the uploaded files that no kept release has.

use super::{CleanupError, Needs, in_folder, names_in, removals, with_ages};
use crate::client::blobs::Blobs;
use crate::context::Context;
use crate::decide::retention::Retention;
use regrow_model::{Digest, Name};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// A node goes on marking the uploads of an app as used until it learns of the removal, and its clock can be ahead.
const REMOVAL_LAG: Duration = Duration::from_secs(10);

/// The clean-up of one app's uploads.
struct Sweep {
    app: Name,
    blobs: Blobs,
    needs: Arc<Needs>,
    /// When the app was removed. A later upload is for a new app of that name.
    removed_at: Option<SystemTime>,
    /// Also looks for unused blobs if no tree has expired: an earlier sweep may have been interrupted.
    is_first: bool,
}

pub(super) async fn clean(
    context: &Context,
    needs: &Arc<Needs>,
    swept: &mut BTreeSet<Name>,
) -> Result<(), CleanupError> {
    let apps = names_in(&context.uploads).await?;
    swept.retain(|app| apps.contains(app));
    let is_gone = |app: &Name| !needs.deploys.contains_key(app);
    let removals = if apps.iter().any(is_gone) { removals(context).await? } else { BTreeMap::new() };
    let mut result = Ok(());
    // A build writes its blobs from another process.
    for app in apps.into_iter().filter(|app| !needs.building.contains(app) && !context.builds.needs_files_of(app)) {
        // A worker gets no events, and can fetch all files again.
        let by_events = removals.get(&app).map(|at| *at + REMOVAL_LAG);
        let removed_at = if context.agent.is_worker() { Some(needs.at) } else { by_events };
        let sweep = Sweep {
            blobs: context.blobs(&app),
            needs: needs.clone(),
            removed_at: removed_at.filter(|_| is_gone(&app)),
            is_first: swept.insert(app.clone()),
            app,
        };
        result = result.and(in_folder(sweep.blobs.folder.clone(), move || sweep.run()).await);
    }
    result
}

impl Sweep {
    fn run(&self) -> io::Result<()> {
        if self.blobs.is_receiving() {
            return Ok(());
        }
        let mut unused = self.blobs.last_uses()?;
        let has_trees = !unused.is_empty();
        unused.retain(|(_, id)| !self.needs.uploads.contains(&(self.app.clone(), *id)));
        let (of_removed, others) = unused.into_iter().partition(|(last_use, _)| Some(*last_use) <= self.removed_at);
        let mut expired = Retention::NONE.expired(with_ages(of_removed, self.needs.at));
        expired.extend(self.expired(others));
        if expired.is_empty() && has_trees && !self.is_first {
            return Ok(());
        }
        tracing::debug!("sweeping the uploads of deploy/{}: {} have expired", self.app, expired.len());
        for (_, id) in self.needs.uploads.iter().filter(|(app, _)| *app == self.app) {
            self.blobs.keep(*id)?;
        }
        self.blobs.sweep(&expired)
    }

    fn expired(&self, mut unused: Vec<(SystemTime, Digest)>) -> Vec<Digest> {
        if self.needs.deploys.contains_key(&self.app) {
            return Retention::UPLOADS.expired(with_ages(unused, self.needs.at));
        }
        // The time during which the node was down does not count.
        for (last_use, _) in &mut unused {
            *last_use = self.needs.joined_at.max(*last_use);
        }
        Retention::UNKNOWN_APP.expired(with_ages(unused, self.needs.at))
    }
}
