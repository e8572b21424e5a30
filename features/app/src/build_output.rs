//! The output of the builds of releases, in the store: `/regrow/build-output/<app>/<commit>`.
//!
//! It has no secrets, because each build masks them. Each write removes the output that no release needs any more.

use crate::context::Context;
use crate::wire::BUILD_OUTPUT_BYTES_MAX;
use regrow_api::AgentError;
use regrow_model::app::{App, ReleaseId};
use regrow_model::key::BUILD_OUTPUT;
use regrow_model::limits::RELEASES_KEPT;
use regrow_model::{Name, View};
use regrow_store::{DeleteRangeRequest, PutRequest, RangeRequest};
use std::collections::BTreeMap;

/// The key of an output, with the revision of its write.
struct Stored {
    key: String,
    revision: i64,
}

impl Context {
    /// Keeps the end of the output for a commit of the app's history. A failure is only logged: the release goes on.
    pub(crate) async fn save_build_output(&self, app: &Name, commit: &ReleaseId, output: &str) {
        if output.is_empty() {
            return;
        }
        let tail = &output[output.ceil_char_boundary(output.len().saturating_sub(BUILD_OUTPUT_BYTES_MAX))..];
        let saved = async {
            self.agent.store.put(PutRequest::new(key(app, commit), tail.to_owned())).await.map_err(unavailable)?;
            self.remove_old_build_output().await
        };
        if let Err(error) = saved.await {
            tracing::warn!("cannot keep the build output of deploy/{app}: {error}");
        }
    }

    /// `None`: no node has built this commit, or it is too old.
    pub(crate) async fn build_output(&self, app: &Name, commit: &ReleaseId) -> Result<Option<String>, AgentError> {
        self.agent.check_store()?;
        let mut found = self.agent.store.range(RangeRequest::key(key(app, commit))).await.map_err(unavailable)?;
        Ok(found.kvs.pop().map(|entry| String::from_utf8_lossy(&entry.value).into_owned()))
    }

    async fn remove_old_build_output(&self) -> Result<(), AgentError> {
        let store = &self.agent.store;
        let all = store.range(RangeRequest { keys_only: true, ..RangeRequest::prefix(BUILD_OUTPUT) }).await;
        let stored = Vec::from_iter(all.map_err(unavailable)?.kvs.iter().map(|entry| Stored {
            key: String::from_utf8_lossy(&entry.key).into_owned(),
            revision: entry.mod_revision.0,
        }));
        for key in self.agent.report(move |snapshot| unneeded(&snapshot.view, stored)).await? {
            store.delete_range(DeleteRangeRequest::key(key)).await.map_err(unavailable)?;
        }
        Ok(())
    }
}

/// The keys of removed apps, and all but the newest of each other app.
fn unneeded(view: &View, mut stored: Vec<Stored>) -> Vec<String> {
    stored.sort_by_key(|output| std::cmp::Reverse(output.revision));
    let mut counts: BTreeMap<Name, usize> = BTreeMap::new();
    stored.retain(|output| {
        let app = output.key[BUILD_OUTPUT.len()..].split('/').next().and_then(|app| Name::new(app).ok());
        let Some(app) = app.filter(|app| App::of(view, app).is_some()) else {
            // This view may not have a new app yet.
            return output.revision <= view.revision.0;
        };
        let newer = counts.entry(app).or_default();
        *newer += 1;
        *newer > RELEASES_KEPT
    });
    stored.into_iter().map(|output| output.key).collect()
}

fn key(app: &Name, commit: &ReleaseId) -> String {
    format!("{BUILD_OUTPUT}{app}/{}", commit.as_str())
}

fn unavailable(error: regrow_store::Error) -> AgentError {
    AgentError::Unavailable(error.to_string())
}
