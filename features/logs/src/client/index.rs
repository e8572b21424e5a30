//! The settings of an Elasticsearch index during a bulk load, and after it.

use super::LogServer;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Source: "Tune for indexing speed" in Elasticsearch's documentation.
const FOR_LOADS: [(&str, &str); 3] =
    [("index.refresh_interval", "-1"), ("index.number_of_replicas", "0"), ("index.translog.durability", "async")];

/// The settings that a load changes, as they were before it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct IndexSettings {
    /// The index itself, also where the target names an alias.
    pub url: String,
    /// `null` for a setting that had its default.
    values: Value,
}

impl LogServer {
    /// Reads the settings of the target's index, which is created if necessary.
    pub(crate) async fn index_settings(&self) -> Result<IndexSettings, String> {
        let url = format!("{}/_settings?flat_settings=true", self.url);
        if self.call("GET", &url, "").await?.is_none() {
            self.call("PUT", &self.url, "{}").await?;
        }
        let indexes = Vec::from_iter(self.call("GET", &url, "").await?.unwrap_or_default());
        let [(name, index)] = &indexes[..] else {
            return Err(format!("{} stands for {} indexes: name one of them", self.url, indexes.len()));
        };
        let values = FOR_LOADS.into_iter().map(|(key, _)| (key, index["settings"][key].clone())).collect();
        Ok(IndexSettings { url: format!("{}/{name}", self.url.rsplit_once('/').unwrap_or_default().0), values })
    }

    /// Sets what makes a load quick.
    pub(crate) async fn tune(&self, index: &IndexSettings) -> Result<(), String> {
        self.call("PUT", &format!("{}/_settings", index.url), &Value::from_iter(FOR_LOADS).to_string()).await.map(drop)
    }

    /// Restores the settings, and makes what was loaded durable and searchable. It may be repeated.
    pub(crate) async fn restore(&self, IndexSettings { url, values }: &IndexSettings) -> Result<(), String> {
        self.call("PUT", &format!("{url}/_settings"), &values.to_string()).await?;
        self.call("POST", &format!("{url}/_flush"), "").await?;
        self.call("POST", &format!("{url}/_refresh"), "").await.map(drop)
    }

    /// `None`: the index does not exist.
    async fn call(&self, method: &str, url: &str, body: &str) -> Result<Option<Map<String, Value>>, String> {
        let response = self.request(method, url, "application/json", body).await?;
        match serde_json::from_slice(&response.body).unwrap_or_default() {
            Value::Object(body) if response.is_success() && body.get("acknowledged") != Some(&false.into()) => {
                Ok(Some(body))
            }
            body if body["error"]["type"] == "index_not_found_exception" => Ok(None),
            _ => Err(format!("{method} {url} was not acknowledged: {}", response.summary())),
        }
    }
}
