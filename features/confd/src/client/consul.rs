//! Keys from Consul's HTTP API. Its `app/colour` is `/app/colour` in a template.

use crate::decide::keys::Values;
use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use regrow_text::Secret;
use serde::Deserialize;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 256 << 20;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Pair {
    key: String,
    value: Option<String>,
}

/// The keys that begin with `prefixes`, from the agent at `url`.
pub(crate) async fn read(url: &str, tls: &Tls, token: Option<&Secret>, prefixes: &[String]) -> Result<Values, String> {
    let mut values = Values::new();
    for prefix in prefixes {
        let path = utf8_percent_encode(prefix.trim_start_matches('/'), ESCAPED);
        let target = Target::url(&format!("{}/v1/kv/{path}?recurse", url.trim_end_matches('/')))?;
        for Pair { key, value } in
            list(&target, tls, token).await.map_err(|why| format!("{}: {why}", target.authority))?
        {
            let value =
                BASE64_STANDARD.decode(value.unwrap_or_default()).map_err(|_| format!("{key:?} is not in base64"))?;
            // Consul's page keeps a folder as an empty key with a slash. It must not replace a value of the same name.
            values.entry(format!("/{}", key.trim_matches('/'))).or_insert(value);
        }
    }
    Ok(values)
}

async fn list(target: &Target, tls: &Tls, token: Option<&Secret>) -> Result<Vec<Pair>, String> {
    let token =
        token.map(|it| it.expose().trim().parse()).transpose().map_err(|_| "the token has a control character")?;
    let headers = Vec::from_iter(token.map(|token| (http::HeaderName::from_static("x-consul-token"), token)));
    let request = Request { target, method: "GET", headers, body: Vec::new(), tls: tls.clone() };
    let response = tokio::time::timeout(TIMEOUT, regrow_http::send(request, RESPONSE_BYTES_MAX))
        .await
        .map_err(|_| "no answer")??;
    match response.code {
        200 => serde_json::from_slice(&response.body).map_err(|_| "its answer is not a list of keys".to_owned()),
        // The 404 of any other server must not empty a file.
        404 if response.headers.contains_key("x-consul-index") => Ok(Vec::new()),
        _ => Err(format!("it answered {}", response.summary())),
    }
}
