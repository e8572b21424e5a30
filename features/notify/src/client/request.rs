//! A request to a chat server or a webhook.

use super::Credentials;
use crate::decide::SendError;
use http::{HeaderName, HeaderValue};
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use serde_json::Value;
use std::time::Duration;

/// Time limit of a request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
/// Enough for a page of a channel's history.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// Calls an API of JSON, with the secret as the bearer token.
pub(crate) async fn call(
    credentials: &Credentials,
    method: &str,
    url: &str,
    body: Option<&Value>,
) -> Result<Value, SendError> {
    let headers = [("authorization", format!("Bearer {}", credentials.secret.expose().trim()))];
    let response = send(credentials, method, url, &headers, &body.map(Value::to_string).unwrap_or_default()).await?;
    serde_json::from_slice(&response).map_err(|_| SendError::Unavailable("the response is not JSON".to_owned()))
}

/// Sends JSON, and returns the body of a successful response. Errors quote neither the URL nor that body: both may contain
/// the secret.
pub(super) async fn send(
    credentials: &Credentials,
    method: &str,
    url: &str,
    headers: &[(&'static str, String)],
    body: &str,
) -> Result<Vec<u8>, SendError> {
    let refused = |why: &str| SendError::Refused(why.to_owned());
    let target = Target::url(url).map_err(|_| refused("the URL is not a valid http:// or https:// URL"))?;
    let content_type = (!body.is_empty()).then(|| ("content-type", "application/json; charset=utf-8".to_owned()));
    let headers = headers.iter().chain(&content_type).map(|(name, value)| {
        let value = HeaderValue::from_str(value).map_err(|_| refused("the token contains a control character"))?;
        Ok((HeaderName::from_static(name), value))
    });
    let (headers, tls) = (headers.collect::<Result<_, SendError>>()?, Tls::with_ca(credentials.ca.clone()));
    let request = Request { target: &target, method, headers, body: body.as_bytes().to_vec(), tls };
    let response = in_time(&target.authority, regrow_http::send(request, RESPONSE_BYTES_MAX)).await?;
    let response = response.map_err(|why| SendError::Unavailable(format!("{}: {why}", target.authority)))?;
    let why = format!("{} responded with status {}", target.authority, response.code);
    match (response.code, response.retry_after) {
        (200..300, _) => Ok(response.body),
        (429 | 503, Some(wait)) => Err(SendError::RateLimited(wait)),
        (400 | 409 | 413 | 422, _) => Err(SendError::Rejected(why)),
        (408 | 429 | 500.., _) => Err(SendError::Unavailable(why)),
        _ => Err(SendError::Refused(why)),
    }
}

/// Gives a server [`TIMEOUT`].
pub(crate) async fn in_time<T>(server: &str, exchange: impl Future<Output = T>) -> Result<T, SendError> {
    let late = |_| SendError::Unavailable(format!("{server} did not respond within {} s", TIMEOUT.as_secs()));
    tokio::time::timeout(TIMEOUT, exchange).await.map_err(late)
}
