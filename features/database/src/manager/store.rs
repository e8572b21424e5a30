//! The database's keys in the store, as its token reaches them.

use super::error::{ManagerError, cannot};
use super::problem_log::ProblemLog;
use crate::decide::keys::{ControlState, Keys};
use crate::decide::settings::Settings;
use crate::store_access::{ACCESS_FILE, AUTHORITY_FILE, StoreAccess};
use regrow_agent::json_key;
use regrow_model::Name;
use regrow_model::sandbox::STORE_ACCESS_FOLDER;
use regrow_store::tls::Tls;
use regrow_store::{RangeRequest, Remote, RemoteOptions, Revision, Store, WatchItem, WatchRequest};
use regrow_sys::file::if_exists;
use regrow_text::Secret;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

pub(super) struct DatabaseStore {
    pub(super) keys: Keys,
    token: Secret,
    /// The client for the addresses that were read last.
    client: Mutex<Option<(StoreAccess, Remote)>>,
}

/// The keys below `control/`, with the revisions that a transaction compares.
pub(super) struct ControlSnapshot {
    pub(super) control: ControlState,
    pub(super) revision: Revision,
    /// 0 if there is no history.
    pub(super) history_revision: Revision,
}

impl DatabaseStore {
    pub(super) fn new(database: &Name, token: Secret) -> DatabaseStore {
        DatabaseStore { keys: Keys::of(database), token, client: Mutex::default() }
    }

    pub(super) fn access(&self) -> Result<StoreAccess, ManagerError> {
        let path = Path::new(STORE_ACCESS_FOLDER).join(ACCESS_FILE);
        let json = if_exists(std::fs::read(&path)).map_err(cannot("read", &path))?;
        let access = json.and_then(|json| serde_json::from_slice::<StoreAccess>(&json).ok());
        access.filter(|access| !access.urls.is_empty()).ok_or(ManagerError::NoStore)
    }

    pub(super) fn authority_file() -> PathBuf {
        Path::new(STORE_ACCESS_FOLDER).join(AUTHORITY_FILE)
    }

    pub(super) fn client(&self) -> Result<Remote, ManagerError> {
        let access = self.access()?;
        let mut known = regrow_sys::lock(&self.client);
        if let Some((_, client)) = known.as_ref().filter(|(used, _)| *used == access) {
            return Ok(client.clone());
        }
        // An agent without keys asks for no token.
        let mut options = RemoteOptions::default();
        if access.has_tls() {
            options.tls = Tls { ca: Some(DatabaseStore::authority_file()), ..Tls::default() };
            options.token = Some(self.token.clone());
        }
        let client = Remote::with_options(&access.urls, &options)?;
        *known = Some((access, client.clone()));
        Ok(client)
    }

    pub(super) async fn snapshot(&self) -> Result<ControlSnapshot, ManagerError> {
        let found = in_time(self.client()?.range(RangeRequest::prefix(self.keys.control()))).await?;
        let mut snapshot = ControlSnapshot {
            control: ControlState::default(),
            revision: found.revision,
            history_revision: Revision(0),
        };
        for stored in found.kvs {
            let key = String::from_utf8_lossy(&stored.key).into_owned();
            if key == self.keys.history() {
                snapshot.history_revision = stored.mod_revision;
            }
            snapshot
                .control
                .add(&self.keys, &key, &stored.value)
                .map_err(|error| ManagerError::Unreadable { key, error })?;
        }
        Ok(snapshot)
    }

    pub(super) async fn settings(&self) -> Result<Settings, ManagerError> {
        self.snapshot().await?.control.settings.ok_or(ManagerError::NoSettings)
    }

    /// The agent and the leader need a moment after the first start.
    pub(super) async fn wait_for_settings(&self) -> Settings {
        const QUIET_TRIES: u32 = 5;
        let mut log = ProblemLog::default();
        let mut tries = 0;
        loop {
            match self.settings().await {
                Ok(settings) => return settings,
                Err(_) if tries < QUIET_TRIES => tries += 1,
                failed => _ = log.note("start yet", failed),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits until a key below `control/` has changed after a revision, at most for `period`.
    pub(super) async fn wait_for_change(&self, after: Revision, period: Duration) {
        let changed = async {
            let request = WatchRequest::prefix(self.keys.control()).from(Revision(after.0 + 1));
            let mut watch = self.client().ok()?.watch(request).await.ok()?;
            while !matches!(watch.next().await?.ok()?, WatchItem::Events { .. }) {}
            Some(())
        };
        if let Ok(None) = tokio::time::timeout(period, changed).await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    pub(super) async fn text(&self, key: String) -> Result<Option<String>, ManagerError> {
        let found = in_time(self.client()?.range(RangeRequest::key(key))).await?.kvs.pop();
        Ok(found.map(|found| String::from_utf8_lossy(&found.value).into_owned()))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, key: String) -> Result<Option<T>, ManagerError> {
        let Some(json) = self.text(key.clone()).await? else { return Ok(None) };
        serde_json::from_str(&json).map_err(|error| ManagerError::Unreadable { key, error })
    }

    /// Writes only if the key has another value.
    pub(super) async fn put(&self, key: String, value: &impl Serialize) -> Result<(), ManagerError> {
        let request = json_key::put(key.clone(), value);
        if self.text(key).await?.is_none_or(|stored| stored.as_bytes() != request.value) {
            in_time(self.client()?.put(request)).await?;
        }
        Ok(())
    }
}

pub(super) async fn in_time<T>(request: impl Future<Output = regrow_store::Result<T>>) -> Result<T, ManagerError> {
    let response = tokio::time::timeout(REQUEST_TIME_MAX, request).await;
    Ok(response.map_err(|_| ManagerError::Timeout("the store"))??)
}
