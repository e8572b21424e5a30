//! Source: DigitalOcean's API reference, "Domain Records".

use super::error::ApiError;
use super::json_api::JsonApi;
use super::record::{Record, RecordType, relative_name};
use regrow_text::Secret;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

const URL: &str = "https://api.digitalocean.com/v2";
/// The largest page that the API returns.
const PAGE_SIZE: u32 = 200;

pub(super) struct DigitalOcean {
    pub(super) zone: String,
    api: JsonApi,
    records_path: String,
}

#[derive(Deserialize)]
struct Listing {
    domain_records: Vec<ListedRecord>,
}

#[derive(Deserialize)]
struct ListedRecord {
    id: u64,
    /// Relative to the zone.
    name: String,
    data: String,
}

impl DigitalOcean {
    pub(super) fn new(token: &Secret, zone: String) -> DigitalOcean {
        DigitalOcean { api: JsonApi::new(URL, token), records_path: format!("domains/{zone}/records"), zone }
    }

    pub(super) async fn list(&self, name: &str, kind: RecordType) -> Result<Vec<Record>, ApiError> {
        let present = self.records_by_id(name, kind).await?;
        Ok(present.into_iter().map(|(_, record)| record).collect())
    }

    pub(super) async fn add(&self, name: &str, kind: RecordType, records: &[Record], ttl: u32) -> Result<(), ApiError> {
        let present = self.list(name, kind).await?;
        let name = relative_name(name, &self.zone);
        for record in records.iter().filter(|record| !present.contains(record)) {
            let body = json!({"name": name, "type": kind.as_str(), "data": record.plain(), "ttl": ttl});
            self.api.post::<IgnoredAny>(&self.records_path, body).await?;
        }
        Ok(())
    }

    pub(super) async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ApiError> {
        for (id, record) in self.records_by_id(name, kind).await? {
            if records.contains(&record) {
                self.api.delete(&format!("{}/{id}", self.records_path)).await?;
            }
        }
        Ok(())
    }

    async fn records_by_id(&self, name: &str, kind: RecordType) -> Result<Vec<(u64, Record)>, ApiError> {
        let path = format!("{}?name={name}&type={}&per_page={PAGE_SIZE}", self.records_path, kind.as_str());
        let listing: Listing = self.api.get(&path).await?;
        let own = listing.domain_records.into_iter().filter(|listed| listed.name == relative_name(name, &self.zone));
        own.map(|listed| Ok((listed.id, Record::parse(kind, &listed.data)?))).collect()
    }
}
