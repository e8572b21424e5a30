//! Source: Cloudflare's API reference, "DNS Records".

use super::error::ApiError;
use super::json_api::JsonApi;
use super::record::{Record, RecordType, possible_zones};
use regrow_text::Secret;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

const URL: &str = "https://api.cloudflare.com/client/v4";

pub(super) struct Cloudflare {
    pub(super) zone: String,
    api: JsonApi,
    records_path: String,
}

#[derive(Deserialize)]
struct Listing<T> {
    result: Vec<T>,
}

#[derive(Deserialize)]
struct ListedZone {
    id: String,
}

#[derive(Deserialize)]
struct ListedRecord {
    id: String,
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    content: String,
    #[serde(default)]
    proxied: bool,
}

impl Cloudflare {
    /// Searches the account's zones upwards from a name.
    pub(super) async fn find(token: &Secret, name: &str) -> Result<Cloudflare, ApiError> {
        let api = JsonApi::new(URL, token);
        for zone in possible_zones(name) {
            let zones: Listing<ListedZone> = api.get(&format!("zones?name={zone}")).await?;
            if let Some(found) = zones.result.first() {
                let records_path = format!("zones/{}/dns_records", found.id);
                return Ok(Cloudflare { zone: zone.to_owned(), api, records_path });
            }
        }
        Err(ApiError::NotFound)
    }

    pub(super) async fn list(&self, name: &str, kind: RecordType) -> Result<Vec<Record>, ApiError> {
        let present = self.records_of(name).await?;
        let of_type = present.iter().filter(|listed| listed.kind == kind.as_str());
        of_type.map(|listed| Record::parse(kind, &listed.content)).collect()
    }

    /// The new addresses are behind Cloudflare's proxy if one of the name's present records is. They would show the nodes otherwise.
    pub(super) async fn add(&self, name: &str, kind: RecordType, records: &[Record], ttl: u32) -> Result<(), ApiError> {
        let present = self.records_of(name).await?;
        let proxied = kind != RecordType::Txt && present.iter().any(|listed| listed.proxied);
        for record in records.iter().filter(|record| !present.iter().any(|listed| listed.is(kind, record))) {
            let content = record.in_zone_file();
            let body = json!({"name": name, "type": kind.as_str(), "content": content, "ttl": ttl, "proxied": proxied});
            self.api.post::<IgnoredAny>(&self.records_path, body).await?;
        }
        Ok(())
    }

    pub(super) async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ApiError> {
        for listed in self.records_of(name).await? {
            if records.iter().any(|record| listed.is(kind, record)) {
                self.api.delete(&format!("{}/{}", self.records_path, listed.id)).await?;
            }
        }
        Ok(())
    }

    async fn records_of(&self, name: &str) -> Result<Vec<ListedRecord>, ApiError> {
        let listing: Listing<ListedRecord> =
            self.api.get(&format!("{}?name={name}&per_page=1000", self.records_path)).await?;
        Ok(listing.result)
    }
}

impl ListedRecord {
    fn is(&self, kind: RecordType, record: &Record) -> bool {
        self.kind == kind.as_str() && Record::parse(kind, &self.content).is_ok_and(|own| own == *record)
    }
}
