//! Source: the API reference of Amazon Route 53.

use super::error::ApiError;
use super::record::{Record, RecordType, possible_zones};
use regrow_aws::{AwsError, Element, Keys, escape_xml, route53};
use regrow_text::Secret;

/// Route 53 writes an asterisk by its octal code.
const ASTERISK: &str = r"\052";

pub(super) struct Route53 {
    pub(super) zone: String,
    keys: Keys,
    sets_path: String,
}

/// The records of one name and type. Route 53 changes them only together.
struct RecordSet {
    /// `None` for an alias record.
    ttl: Option<u32>,
    /// As Route 53 spells them, because a deletion must repeat them exactly.
    values: Vec<String>,
    alias: Option<String>,
}

impl Route53 {
    /// Searches the account's public zones upwards from a name.
    pub(super) async fn find(key_id: &str, secret: &Secret, name: &str) -> Result<Route53, ApiError> {
        let keys = Keys { access: key_id.to_owned(), secret: secret.expose().to_owned(), token: None };
        for zone in possible_zones(name) {
            // The list starts at this name, and goes on with other zones.
            let listing = route53::get(&keys, "hostedzonesbyname", &[("dnsname", zone)]).await?;
            let is_wanted = |it: &&Element| has_name(it, zone) && it.text("Config/PrivateZone") != Some("true");
            let ids = Vec::from_iter(listing.items("HostedZones").filter(is_wanted).filter_map(|it| it.text("Id")));
            let id = match ids[..] {
                [] => continue,
                [only] => only.trim_start_matches("/hostedzone/"),
                _ => return Err(ApiError::AmbiguousZone),
            };
            return Ok(Route53 { zone: zone.to_owned(), keys, sets_path: format!("hostedzone/{id}/rrset") });
        }
        Err(ApiError::NotFound)
    }

    pub(super) async fn list(&self, name: &str, kind: RecordType) -> Result<Vec<Record>, ApiError> {
        match self.record_set(name, kind).await? {
            None => Ok(Vec::new()),
            Some(RecordSet { alias: Some(target), .. }) => Ok(vec![Record::parse(RecordType::Cname, &target)?]),
            Some(set) => set.values.iter().map(|value| Record::parse(kind, value)).collect(),
        }
    }

    pub(super) async fn add(&self, name: &str, kind: RecordType, records: &[Record], ttl: u32) -> Result<(), ApiError> {
        let old = self.record_set(name, kind).await?;
        let mut values = old.as_ref().map_or_default(|old| old.without(kind, records));
        values.extend(records.iter().map(Record::in_zone_file));
        self.replace(name, kind, old, RecordSet { ttl: Some(ttl), values, alias: None }).await
    }

    pub(super) async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ApiError> {
        let Some(old) = self.record_set(name, kind).await? else { return Ok(()) };
        let new = RecordSet { ttl: old.ttl, values: old.without(kind, records), alias: None };
        if new.values == old.values {
            return Ok(());
        }
        self.replace(name, kind, Some(old), new).await
    }

    async fn record_set(&self, name: &str, kind: RecordType) -> Result<Option<RecordSet>, ApiError> {
        let start = name.replace('*', ASTERISK);
        let query = [("name", start.as_str()), ("type", kind.as_str()), ("maxitems", "1")];
        let listing = route53::get(&self.keys, &self.sets_path, &query).await?;
        // Without such a set, the list has the next one.
        let is_wanted = |it: &&Element| has_name(it, name) && it.text("Type") == Some(kind.as_str());
        let Some(set) = listing.items("ResourceRecordSets").find(is_wanted) else { return Ok(None) };
        if set.find("SetIdentifier").is_some() {
            return Err(ApiError::RoutingPolicy);
        }
        Ok(Some(RecordSet {
            ttl: set.text("TTL").and_then(|text| text.parse().ok()),
            values: set.items("ResourceRecords").filter_map(|it| it.text("Value")).map(str::to_owned).collect(),
            alias: set.text("AliasTarget/DNSName").map(str::to_owned),
        }))
    }

    /// A batch is a transaction, which fails if somebody else has changed the set since it was read.
    async fn replace(
        &self,
        name: &str,
        kind: RecordType,
        old: Option<RecordSet>,
        new: RecordSet,
    ) -> Result<(), ApiError> {
        let mut changes = old.map_or_default(|old| old.change("DELETE", name, kind));
        if !new.values.is_empty() {
            changes += &new.change("CREATE", name, kind);
        }
        let batch = format!("<ChangeBatch><Changes>{changes}</Changes></ChangeBatch>");
        route53::post(&self.keys, &self.sets_path, "ChangeResourceRecordSetsRequest", &batch).await?;
        Ok(())
    }
}

impl RecordSet {
    fn without(&self, kind: RecordType, records: &[Record]) -> Vec<String> {
        let is_among = |value: &String| Record::parse(kind, value).is_ok_and(|record| records.contains(&record));
        self.values.iter().filter(|value| !is_among(value)).cloned().collect()
    }

    fn change(&self, action: &str, name: &str, kind: RecordType) -> String {
        let name = name.replace('*', ASTERISK);
        let kind = kind.as_str();
        let ttl = self.ttl.unwrap_or_default();
        let record = |value: &String| format!("<ResourceRecord><Value>{}</Value></ResourceRecord>", escape_xml(value));
        let records: String = self.values.iter().map(record).collect();
        format!(
            "<Change><Action>{action}</Action><ResourceRecordSet><Name>{name}.</Name><Type>{kind}</Type><TTL>{ttl}</TTL>\
             <ResourceRecords>{records}</ResourceRecords></ResourceRecordSet></Change>"
        )
    }
}

impl From<AwsError> for ApiError {
    fn from(error: AwsError) -> ApiError {
        match error.code() {
            Some("Throttling" | "PriorRequestNotComplete") => {
                ApiError::Throttled { response: error.to_string(), retry_after: None }
            }
            Some("NoSuchHostedZone") => ApiError::NotFound,
            _ => ApiError::failed(error),
        }
    }
}

fn has_name(element: &Element, name: &str) -> bool {
    let own = element.text("Name").unwrap_or_default().replace(ASTERISK, "*");
    own.trim_end_matches('.').eq_ignore_ascii_case(name)
}
