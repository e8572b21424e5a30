//! Changes of this node's registrations while the store does not answer.
//!
//! They count for this node's own answers at once, and are on disk before the caller gets its response. When the store is back,
//! they are written there. Until then, all further changes of this node go the same way, so that their order stays.

use crate::RegistryApi;
use regrow_agent::Ticker;
use regrow_agent::agent::order;
use regrow_api::AgentError;
use regrow_model::key::{Change, Record};
use regrow_model::registry::Unsaved;
use regrow_model::{CauseId, Key};
use regrow_node::clock::now;
use regrow_scheduler::registry::{Operation, Request};
use regrow_sys::file;
use std::path::Path;
use std::sync::Arc;

/// The file in the data folder.
const FILE: &str = "unsaved-registrations.json";

/// The changes that the previous agent left.
pub(crate) fn read(data: &Path) -> Unsaved {
    let Ok(text) = std::fs::read(data.join(FILE)) else { return Unsaved::default() };
    serde_json::from_slice(&text).inspect_err(|error| tracing::warn!("ignoring {FILE}: {error}")).unwrap_or_default()
}

/// Adds the changes of a request.
pub(crate) async fn add(registry: &RegistryApi, unsaved: &mut Unsaved, request: Request) -> Result<(), AgentError> {
    let agent = &registry.agent;
    let recorded = agent.inspect(move |it| request.work_out(&it.local_view(), &CauseId::new(now(), 0))).await?;
    let mut next = unsaved.clone();
    for change in recorded.map_err(|error| order(&error.into()))?.changes {
        match change {
            Change::Put(Record::Registration(_, id, endpoint)) => drop(next.endpoints.insert(id, Some(*endpoint))),
            Change::Delete(Key::Registration(_, id)) => drop(next.endpoints.insert(id, None)),
            Change::Put(Record::RegisteredNode(_, node)) => next.node = Some(*node),
            Change::Delete(Key::RegisteredNode(_)) => next.node = Some(Default::default()),
            Change::Put(_) | Change::Delete(_) => {}
        }
    }
    replace(registry, unsaved, next).await
}

/// Writes the changes to the store as soon as it answers.
pub(crate) async fn save(registry: Arc<RegistryApi>, mut ticker: Ticker) {
    loop {
        ticker.tick().await;
        if registry.unsaved.lock().await.is_empty() || registry.catch_up().await.is_err() {
            continue;
        }
        let mut unsaved = registry.unsaved.lock().await;
        let request = Request { node: registry.node(), operation: Operation::Save(unsaved.clone()) };
        let result = async {
            registry.commit_to_store(request).await?;
            replace(&registry, &mut unsaved, Unsaved::default()).await
        };
        if let Some(why) = ticker.report(&result.await) {
            tracing::warn!("the store does not have this node's newest registrations yet: {why}");
        }
    }
}

async fn replace(registry: &RegistryApi, unsaved: &mut Unsaved, next: Unsaved) -> Result<(), AgentError> {
    if next == *unsaved {
        return Ok(());
    }
    let (path, text) =
        (registry.agent.data.join(FILE), serde_json::to_vec(&next).expect("model types always serialise"));
    let is_empty = next.is_empty();
    let written = tokio::task::spawn_blocking(move || match is_empty {
        true => std::fs::remove_file(&path).and_then(|()| file::sync_folder_of(&path)),
        false => file::replace(&path, &text, file::PRIVATE),
    });
    let written = written.await.map_err(std::io::Error::other).flatten();
    written.map_err(|error| AgentError::Unavailable(format!("cannot write {FILE} in the data folder: {error}")))?;
    unsaved.clone_from(&next);
    registry.agent.set_unsaved(next).await
}
