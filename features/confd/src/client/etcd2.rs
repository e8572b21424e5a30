//! Keys from the API of etcd 2. In an etcd 3 they are apart from those of its own API.

use crate::decide::keys::Values;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regrow_http::Target;
use regrow_http::tls::Tls;
use regrow_node::http::{self, ReadMode, Request};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 256 << 20;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');
/// etcd's error codes for a key that is not there, and for one below a value.
const MISSING: [u64; 2] = [100, 104];

/// The keys at and below `prefixes`, from the server at `url`.
pub(crate) async fn read(url: &str, ca: Option<&Path>, prefixes: &[String]) -> Result<Values, String> {
    let mut values = Values::new();
    for prefix in prefixes {
        let path = utf8_percent_encode(prefix, ESCAPED);
        let target = Target::url(&format!("{}/v2/keys{path}?recursive=true&quorum=true", url.trim_end_matches('/')))?;
        add(&mut values, &get(&target, ca).await.map_err(|why| format!("{}: {why}", target.authority))?["node"]);
    }
    Ok(values)
}

async fn get(target: &Target, ca: Option<&Path>) -> Result<Value, String> {
    let tls = Tls::with_ca(ca.map(Path::to_owned));
    let request = Request { target, method: "GET", headers: Vec::new(), body: &[], tls, mode: ReadMode::Whole };
    let response =
        tokio::time::timeout(TIMEOUT, http::send(request, RESPONSE_BYTES_MAX)).await.map_err(|_| "no answer")??;
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    match body["errorCode"].as_u64() {
        Some(code) if MISSING.contains(&code) => Ok(Value::Null),
        None if body["node"].is_object() => Ok(body),
        None if response.code == 404 => Err("it does not serve the API of etcd 2; try --backend etcdv3".to_owned()),
        _ => Err(format!("it answered {} without keys", response.status)),
    }
}

fn add(values: &mut Values, node: &Value) {
    if let Some(key) = node["key"].as_str().filter(|_| node["dir"] != true) {
        values.insert(key.to_owned(), node["value"].as_str().unwrap_or_default().into());
    }
    node["nodes"].as_array().into_iter().flatten().for_each(|node| add(values, node));
}
