//! The settings of an Elasticsearch index during a bulk load, and after it.

use super::LogServer;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// How often a tuned index makes new documents searchable.
#[derive(Clone, Copy)]
pub(crate) enum Refresh {
    Never,
    Rarely,
}

/// The settings that a load changes, as they were before it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct IndexSettings {
    /// The index itself, also where the target names an alias.
    pub url: String,
    /// `null` for a setting that had its default.
    values: Value,
}

impl Refresh {
    /// Source: "Tune for indexing speed" in Elasticsearch's documentation.
    fn settings(self) -> [(&'static str, &'static str); 3] {
        let interval = match self {
            Refresh::Never => "-1",
            Refresh::Rarely => "30s",
        };
        [
            ("index.refresh_interval", interval),
            ("index.number_of_replicas", "0"),
            ("index.translog.durability", "async"),
        ]
    }
}

impl IndexSettings {
    pub(crate) fn is_tuned(&self, refresh: Refresh) -> bool {
        refresh.settings().iter().all(|(key, value)| self.values[key] == *value)
    }
}

impl LogServer {
    /// Reads the settings of the target's index, which is created if necessary.
    pub(crate) async fn index_settings(&self) -> Result<IndexSettings, String> {
        let url = format!("{}/_settings?flat_settings=true", self.url);
        let (server, name) = self.url.rsplit_once('/').unwrap_or_default();
        let mut found = self.call("GET", &url, "").await?;
        if found.is_none() {
            match self.call("PUT", &self.url, "{}").await {
                Err(why) if why.contains("data streams only") => {
                    self.call("PUT", &format!("{server}/_data_stream/{name}"), "").await?
                }
                Err(why) if why.contains("resource_already_exists") => None,
                created => created?,
            };
            found = self.call("GET", &url, "").await?;
        }
        let mut indexes = Vec::from_iter(found.unwrap_or_default());
        // A data stream writes to the last of its indexes.
        if indexes.iter().all(|(index, _)| index.starts_with(&format!(".ds-{name}-"))) {
            indexes.sort_by(|(one, _), (other, _)| other.cmp(one));
            indexes.truncate(1);
        }
        let [(name, index)] = &indexes[..] else {
            return Err(format!("{} stands for {} indexes: name one of them", self.url, indexes.len()));
        };
        let values =
            Refresh::Never.settings().into_iter().map(|(key, _)| (key, index["settings"][key].clone())).collect();
        Ok(IndexSettings { url: format!("{server}/{name}"), values })
    }

    /// Sets what makes a load quick.
    pub(crate) async fn tune(&self, index: &IndexSettings, refresh: Refresh) -> Result<(), String> {
        let settings = Value::from_iter(refresh.settings()).to_string();
        self.call("PUT", &format!("{}/_settings", index.url), &settings).await.map(drop)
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
