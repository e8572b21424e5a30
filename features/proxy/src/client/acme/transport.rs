//! ACME's requests go through Regrow's HTTP client, which knows proxies and private roots.

use crate::decide::renewal::Failure;
use bytes::Bytes;
use http::header::RETRY_AFTER;
use http_body_util::BodyExt;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};
use regrow_api::BoxFuture;
use regrow_http::tls::{Tls, Trust};
use regrow_http::{Request, Target, retry_after};
use std::time::Duration;

const ANSWER_MAX: Duration = Duration::from_secs(30);
const BODY_BYTES_MAX: usize = 256 << 10;

pub(super) struct Transport(pub(super) Tls);

impl HttpClient for Transport {
    fn request(&self, request: http::Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let tls = self.0.clone();
        Box::pin(async { send(request, tls).await.map_err(|failure| Error::Other(Box::new(failure))) })
    }
}

/// The library drops the headers of an error, so `Retry-After` is read here.
async fn send(request: http::Request<BodyWrapper<Bytes>>, tls: Tls) -> Result<BytesResponse, Failure> {
    if let Trust::File(ca) = &tls.trust
        && !ca.exists()
    {
        let hint = "copy it to every control node, and name it there by its absolute path";
        return Err(Failure::Unavailable(format!(
            "the node lacks {}, the file of `proxy.acme.ca`: {hint}",
            ca.display()
        )));
    }
    let (head, body) = request.into_parts();
    let Ok(body) = body.collect().await.map(|body| body.to_bytes());
    let target = Target::url(&head.uri.to_string()).map_err(Failure::Unavailable)?;
    let headers = head.headers.iter().map(|(name, value)| (name.clone(), value.clone())).collect();
    let request = Request { target: &target, method: head.method.as_str(), headers, body: body.to_vec(), tls };
    let authority = &target.authority;
    let response = tokio::time::timeout(ANSWER_MAX, regrow_http::send(request, BODY_BYTES_MAX)).await;
    let response = response.unwrap_or_else(|_| Err("timed out".to_owned().into())).map_err(|why| {
        let hint = "Regrow keeps trying; if it lasts, check `proxy.acme` and the nodes' firewall";
        Failure::Unavailable(format!("cannot reach the authority {authority}: {why}. {hint}"))
    })?;
    if response.code == 429 || response.code >= 500 {
        let detail = serde_json::from_slice::<Problem>(&response.body).ok().and_then(|problem| problem.detail);
        let said = format!(
            "the authority {authority} answers {}{}",
            response.status,
            detail.map(|it| format!(": {it}")).unwrap_or_default()
        );
        let wait = response
            .headers
            .get(RETRY_AFTER)
            .and_then(|it| retry_after::unbounded(it.to_str().ok()?, jiff::Timestamp::now()));
        return Err(match wait {
            Some(_) => Failure::Limited(format!("{said} (Regrow waits as long as it asks)"), wait),
            // Let's Encrypt answers so for a paused name, with a link that the user must open.
            None if response.code == 429 => {
                Failure::Limited(format!("{said} (`regrow route retry` ends the pause)"), None)
            }
            None => Failure::Unavailable(format!("{said}. Regrow keeps trying")),
        });
    }
    let (mut parts, ()) = http::Response::new(()).into_parts();
    (parts.status, parts.headers) = (response.code.try_into().unwrap_or_default(), response.headers);
    Ok(BytesResponse { parts, body: Box::new(Bytes::from(response.body)) })
}
