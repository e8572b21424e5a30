//! Fetches the keys that this node needs and lacks from other nodes, and erases the master key of a removed node.

use crate::client::agents;
use crate::decide::holders;
use crate::wire::{AUTHORITY_KEYS, AuthorityKeys, MASTER_KEYS, unavailable};
use regrow_agent::other_agents::{self, refused};
use regrow_agent::{Agent, Task, Ticker};
use regrow_api::AgentError;
use regrow_backoff::Backoff;
use regrow_client::keys::{CA_KEY, Folder, authority_keys};
use regrow_encryption::{Key, MasterKeySource};
use regrow_sys::file::if_exists;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// When this node was told to give up the cluster's keys.
pub(crate) type Retired = Arc<Mutex<Option<Instant>>>;

/// If its removal has not begun by then, the node fetches the key again.
const RETIRED_FOR: Duration = Duration::from_secs(60);
const PERIOD: Duration = Duration::from_secs(2);
const RETRY: Backoff = Backoff::secs(2, 60);

pub(crate) fn all(agent: &Agent, retired: &Retired) -> [Task; 2] {
    let state = (agent.clone(), retired.clone());
    [
        Task::new("shared-authority-key", state.clone(), |state, ticker| repeat(state, ticker, authority_key))
            .every(PERIOD),
        Task::new("shared-master-key", state, |state, ticker| repeat(state, ticker, master_key)).every(PERIOD),
    ]
}

/// For an agent that ends. A node that has given up the authority's key knows that another node has all keys.
pub(crate) async fn erase_master_key(agent: Agent, retired: Retired) {
    let mut retired = retired.lock().await;
    let masters = agent.master_keys();
    let MasterKeySource::File(path) = masters.source() else { return };
    if !agent.shares_keys || retired.is_none() || Folder::of(&agent.data).path(CA_KEY).exists() {
        return;
    }
    *retired = Some(Instant::now());
    match if_exists(std::fs::remove_file(path)) {
        Ok(_) => tracing::info!("erased the master key, because this node is removed"),
        Err(error) => tracing::warn!("cannot erase the master key in {}: {error}", path.display()),
    }
}

fn is_retired(since: Option<Instant>) -> bool {
    since.is_some_and(|since| since.elapsed() < RETIRED_FOR)
}

async fn repeat<S: Clone, F: Future<Output = Result<(), AgentError>>>(state: S, mut ticker: Ticker, fetch: fn(S) -> F) {
    let mut failures = 0;
    loop {
        let result = fetch(state.clone()).await;
        ticker.report(&result).inspect(|why| tracing::warn!("{why}"));
        failures = if result.is_ok() { 0 } else { failures + 1 };
        ticker.tick_within(if result.is_ok() { PERIOD } else { RETRY.after(failures) }).await;
    }
}

async fn authority_key((agent, retired): (Agent, Retired)) -> Result<(), AgentError> {
    let folder = Folder::of(&agent.data);
    if authority_keys::is_current(&folder) || is_retired(*retired.lock().await) {
        return Ok(());
    }
    // After a change of `ca.pem`.
    if folder.path(CA_KEY).exists() && authority_keys::install(&folder, &[]).map_err(refused)? {
        return Ok(());
    }
    if !agent.inspect(|it| holders::wanted(it.view()).contains(&it.node())).await? {
        return Ok(());
    }
    for (node, url) in agents::others(&agent).await? {
        let Ok(AuthorityKeys { keys }) = agents::post(&agent, &url, AUTHORITY_KEYS, &()).await else { continue };
        let retired = retired.lock().await;
        if !is_retired(*retired) && authority_keys::install(&folder, &keys).map_err(refused)? {
            tracing::info!("got the authority's key from node {node}");
            return Ok(());
        }
    }
    Err(unavailable("this node is to hold the authority's key (keys/ca.key), and no running node shares it"))
}

/// Fetches the key in use, and a newer one that another node has at the top of its file for a rotation.
async fn master_key((agent, retired): (Agent, Retired)) -> Result<(), AgentError> {
    let masters = agent.master_keys();
    if !matches!(masters.source(), MasterKeySource::File(_)) || is_retired(*retired.lock().await) {
        return Ok(());
    }
    let own: Vec<String> = masters.read().unwrap_or_default().iter().map(Key::id).collect();
    let is_empty = own.is_empty();
    let wanted = agent.inspect(move |it| {
        let (view, in_use) = (it.view(), &it.view().keyring.as_ref()?.master);
        let ready =
            view.node_keys.iter().filter(|(node, keys)| *node != it.node() && keys.ready_for.as_ref() == Some(in_use));
        let ahead = ready.filter(|(_, keys)| keys.first.iter().chain([in_use]).any(|id| !own.contains(id)));
        let urls = ahead.filter_map(|(node, _)| Some((node.clone(), other_agents::url(view, node).ok()?)));
        Some((in_use.clone(), urls.take(agents::ASKED_MAX).collect::<Vec<_>>()))
    });
    let Some((in_use, sources)) = wanted.await?.filter(|(_, sources)| !sources.is_empty()) else { return Ok(()) };
    for (node, url) in sources {
        let texts: Vec<String> = agents::post(&agent, &url, MASTER_KEYS, &()).await.unwrap_or_default();
        let keys: Vec<Key> = texts.iter().filter_map(|text| Key::parse(text)).collect();
        if let Some(at) = keys.iter().position(|key| key.id() == in_use) {
            // Older keys may have been removed here on purpose.
            masters
                .prepend(if is_empty { &keys } else { &keys[..=at] }, &format!("from {node}"))
                .map_err(unavailable)?;
            tracing::info!("got the master key {} from node {node}", keys[0].id());
            return Ok(());
        }
    }
    Err(unavailable("another node has a master key that this node lacks, and does not share it"))
}
