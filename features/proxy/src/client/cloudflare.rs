//! Adds addresses to a name at Cloudflare. The library would create them without Cloudflare's proxy, and so show the nodes.
//!
//! Source: Cloudflare's API reference, "DNS Records".

use dns_update::{Error, Result};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use regrow_text::Secret;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;

const API: &str = "https://api.cloudflare.com/client/v4";
const BODY_BYTES_MAX: usize = 1 << 20;

#[derive(Deserialize)]
struct Answer<T> {
    result: T,
}

#[derive(Deserialize)]
struct Zone {
    id: String,
}

#[derive(Deserialize)]
struct Record {
    #[serde(default)]
    proxied: bool,
}

/// The new records are proxied if one of the name's present ones is. `zone`: the zone, or a name in it.
pub(super) async fn add(token: &Secret, zone: &str, name: &str, addresses: &BTreeSet<IpAddr>, ttl: u32) -> Result<()> {
    if addresses.is_empty() {
        return Ok(());
    }
    let records = format!("zones/{}/dns_records", zone_id(token, zone).await?);
    let present: Vec<Record> = call(token, "GET", &format!("{records}?name={name}"), Vec::new()).await?;
    let proxied = present.iter().any(|record| record.proxied);
    for address in addresses {
        let kind = if address.is_ipv4() { "A" } else { "AAAA" };
        let record = json!({"name": name, "type": kind, "content": address, "ttl": ttl, "proxied": proxied});
        call::<IgnoredAny>(token, "POST", &records, record.to_string().into_bytes()).await?;
    }
    Ok(())
}

async fn zone_id(token: &Secret, name: &str) -> Result<String> {
    let parents = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
    for candidate in parents.filter(|name| name.contains('.')) {
        let mut zones: Vec<Zone> = call(token, "GET", &format!("zones?name={candidate}"), Vec::new()).await?;
        if let Some(zone) = zones.pop() {
            return Ok(zone.id);
        }
    }
    Err(Error::NotFound)
}

async fn call<T: DeserializeOwned>(token: &Secret, method: &str, path: &str, body: Vec<u8>) -> Result<T> {
    let target = Target::url(&format!("{API}/{path}")).map_err(Error::Client)?;
    let bearer = HeaderValue::from_str(&format!("Bearer {}", token.expose())).map_err(|_| Error::Unauthorized)?;
    let headers = vec![(AUTHORIZATION, bearer), (CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    let request = Request { target: &target, method, headers, body, tls: Tls::default() };
    let response = regrow_http::send(request, BODY_BYTES_MAX).await.map_err(|error| Error::Client(error.why))?;
    if response.code == 401 {
        return Err(Error::Unauthorized);
    }
    if !response.is_success() {
        return Err(Error::Api(response.summary()));
    }
    let answer: Answer<T> = serde_json::from_slice(&response.body).map_err(|error| Error::Parse(error.to_string()))?;
    Ok(answer.result)
}
