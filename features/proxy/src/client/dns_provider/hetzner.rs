//! Source: the reference of Hetzner's Cloud API, "Zone RRSets" and "Zone RRSet Actions".

use super::error::ApiError;
use super::json_api::JsonApi;
use super::record::{Record, RecordType, relative_name};
use regrow_text::Secret;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

const URL: &str = "https://api.hetzner.cloud/v1";
const ACTION_POLL: Duration = Duration::from_secs(1);

pub(super) struct Hetzner {
    pub(super) zone: String,
    api: JsonApi,
}

#[derive(Deserialize)]
struct Listing {
    rrsets: Vec<RecordSet>,
}

#[derive(Deserialize)]
struct RecordSet {
    records: Vec<ListedRecord>,
}

#[derive(Deserialize)]
struct ListedRecord {
    value: String,
}

#[derive(Deserialize)]
struct ActionResponse {
    action: Action,
}

#[derive(Deserialize)]
struct Action {
    id: u64,
    status: ActionStatus,
    error: Option<ActionError>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum ActionStatus {
    Running,
    Success,
    Error,
}

#[derive(Deserialize)]
struct ActionError {
    message: String,
}

impl Hetzner {
    pub(super) fn new(token: &Secret, zone: String) -> Hetzner {
        Hetzner { zone, api: JsonApi::new(URL, token) }
    }

    pub(super) async fn list(&self, name: &str, kind: RecordType) -> Result<Vec<Record>, ApiError> {
        let name = relative_name(name, &self.zone);
        let path = format!("zones/{}/rrsets?name={name}&type={}", self.zone, kind.as_str());
        let listing: Listing = self.api.get(&path).await?;
        let records = listing.rrsets.iter().flat_map(|set| &set.records);
        records.map(|listed| Record::parse(kind, &listed.value)).collect()
    }

    /// The call that adds records refuses another TTL than the set has, so the TTL gets a call of its own.
    pub(super) async fn add(&self, name: &str, kind: RecordType, records: &[Record], ttl: u32) -> Result<(), ApiError> {
        self.act(name, kind, "add_records", with_records(records)).await?;
        self.set_ttl(name, kind, ttl).await
    }

    pub(super) async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ApiError> {
        match self.act(name, kind, "remove_records", with_records(records)).await {
            Err(ApiError::NotFound) => Ok(()),
            result => result,
        }
    }

    pub(super) async fn set_ttl(&self, name: &str, kind: RecordType, ttl: u32) -> Result<(), ApiError> {
        self.act(name, kind, "change_ttl", json!({"ttl": ttl})).await
    }

    /// Starts an action, and waits for its end: Hetzner carries it out after the response. The caller bounds the time.
    async fn act(&self, name: &str, kind: RecordType, action: &str, body: Value) -> Result<(), ApiError> {
        let name = relative_name(name, &self.zone);
        let path = format!("zones/{}/rrsets/{name}/{}/actions/{action}", self.zone, kind.as_str());
        let mut response: ActionResponse = self.api.post(&path, body).await?;
        loop {
            let Action { id, status, error } = response.action;
            match status {
                ActionStatus::Success => return Ok(()),
                ActionStatus::Error => return Err(ApiError::Failed(error.map_or_default(|error| error.message))),
                ActionStatus::Running => tokio::time::sleep(ACTION_POLL).await,
            }
            response = self.api.get(&format!("zones/actions/{id}")).await?;
        }
    }
}

fn with_records(records: &[Record]) -> Value {
    let records: Vec<Value> = records.iter().map(|record| json!({"value": record.in_zone_file()})).collect();
    json!({"records": records})
}
