//! Signed requests to Route 53, whose API has a path for each resource and no regions.

use super::{AwsError, Element, Keys, TIMEOUT, Unsigned, read, send, variable};
use aws_credential_types::Credentials;

const VERSION: &str = "2013-04-01";
/// The region in the signatures of AWS's global services.
const REGION: &str = "us-east-1";

/// Reads a resource such as `hostedzonesbyname`, and returns the root of the response.
pub async fn get(keys: &Keys, path: &str, query: &[(&str, &str)]) -> Result<Element, AwsError> {
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish();
    call(keys, "GET", &format!("{path}?{query}"), "").await
}

/// Sends a document whose root is named `root`, and has the XML `content`.
pub async fn post(keys: &Keys, path: &str, root: &str, content: &str) -> Result<Element, AwsError> {
    let body = format!("<{root} xmlns=\"https://route53.amazonaws.com/doc/{VERSION}/\">{content}</{root}>");
    call(keys, "POST", path, &body).await
}

async fn call(keys: &Keys, method: &str, path: &str, body: &str) -> Result<Element, AwsError> {
    // `AWS_ENDPOINT_URL` is not read, because the key is from the spec and not from the environment.
    let endpoint = variable("AWS_ENDPOINT_URL_ROUTE_53");
    let endpoint = endpoint.as_deref().unwrap_or("https://route53.amazonaws.com").trim_end_matches('/');
    let url = format!("{endpoint}/{VERSION}/{path}");
    let credentials = Credentials::new(&keys.access, &keys.secret, keys.token.clone(), None, "spec");
    let request = Unsigned { method, url: &url, content_type: "application/xml", body };
    let headers = request.sign(credentials, REGION, "route53")?;
    read(&send(method, &url, &headers, body, TIMEOUT).await.map_err(AwsError::Unavailable)?)
}
