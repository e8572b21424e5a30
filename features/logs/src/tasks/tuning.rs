//! `bulk_settings`: the leader keeps the index of a target tuned as for a bulk load.
//!
//! The index's own settings go to the store first. They are restored when no such target writes to it any more.

use super::{LastError, LogArchive};
use crate::client::{IndexSettings, Refresh};
use regrow_agent::Ticker;
use regrow_agent::json_key::JsonKey;
use regrow_model::desired::Cluster;
use regrow_model::spec::LogTarget;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const KEY: &str = "/regrow/log-tuning";

/// All that is needed to restore an index, also after its target was removed from the spec.
#[derive(Clone, Serialize, Deserialize)]
struct TunedIndex {
    target: LogTarget,
    root: String,
    original: IndexSettings,
}

/// The tuned indexes by their URLs, as the store has them.
struct TunedIndexes {
    key: JsonKey,
    by_url: BTreeMap<String, TunedIndex>,
}

impl LogArchive {
    pub(super) async fn keep_tuned(self, cluster: Arc<Cluster>, mut ticker: Ticker) {
        let error = LastError::default();
        loop {
            let result = self.tune_all(&cluster).await;
            ticker.report(&result);
            if error.record("follow `bulk_settings`", result) == Some(false) {
                return;
            }
            ticker.tick().await;
        }
    }

    /// Returns whether there is an index to look after. A server that fails holds up no other.
    async fn tune_all(&self, cluster: &Cluster) -> Result<bool, String> {
        // Each would take the other's settings for the original ones.
        if self.is_loading().await? {
            return Ok(true);
        }
        let (key, by_url) =
            JsonKey::read(&self.agent.store, KEY.to_owned()).await.map_err(|error| error.to_string())?;
        let mut tuned = TunedIndexes { key, by_url: by_url.unwrap_or_default() };
        let (mut in_use, mut result) = (BTreeSet::new(), Ok(()));
        for target in cluster.logs.values().filter(|target| target.bulk_settings) {
            match self.tune(target, &cluster.root, &mut tuned).await {
                Ok(url) => _ = in_use.insert(url),
                Err(why) => {
                    in_use.extend(
                        tuned
                            .by_url
                            .values()
                            .filter(|it| it.target.url == target.url)
                            .map(|it| it.original.url.clone()),
                    );
                    result = Err(why);
                }
            }
        }
        for index in tuned.by_url.clone().into_values().filter(|it| !in_use.contains(&it.original.url)) {
            result = result.and(self.untune(&index, cluster, &mut tuned).await);
        }
        result.map(|()| !in_use.is_empty())
    }

    /// Returns the URL of the index that the target writes to.
    async fn tune(&self, target: &LogTarget, root: &str, tuned: &mut TunedIndexes) -> Result<String, String> {
        let server = self.server(target, root).await?;
        let index = server.index_settings().await?;
        if !index.is_tuned(Refresh::Rarely) {
            let first_seen = TunedIndex { target: target.clone(), root: root.to_owned(), original: index.clone() };
            tuned.by_url.entry(index.url.clone()).or_insert(first_seen);
            tuned.save().await?;
            server.tune(&index, Refresh::Rarely).await?;
        }
        Ok(index.url)
    }

    async fn untune(&self, index: &TunedIndex, cluster: &Cluster, tuned: &mut TunedIndexes) -> Result<(), String> {
        // The spec may have newer credentials.
        let current = cluster.logs.values().find(|target| target.url == index.target.url);
        let (target, root) = current.map_or((&index.target, &index.root), |target| (target, &cluster.root));
        self.server(target, root).await?.restore(&index.original).await?;
        tracing::info!("restored the settings of {}", index.original.url);
        tuned.by_url.remove(&index.original.url);
        tuned.save().await
    }
}

impl TunedIndexes {
    async fn save(&mut self) -> Result<(), String> {
        let is_written = self.key.write(&self.by_url).await.map_err(|error| error.to_string())?;
        if is_written { Ok(()) } else { Err("another node has become the leader".to_owned()) }
    }
}
