//! Requests to the servers that logs are shipped to. No error or reply contains credentials.

mod index;
mod syslog;

pub(crate) use index::IndexSettings;

use crate::ship::{Document, Protocol, Reply, Verdict};
use base64::prelude::{BASE64_STANDARD, Engine};
use http::{HeaderValue, header};
use regrow_http::tls::Tls;
use regrow_http::{Error, Request, Response, Target};
use regrow_model::spec::{LogProtocol, LogTarget};
use regrow_node::secrets::Mask;
use regrow_text::Secret;
use std::path::Path;
use std::time::Duration;

/// Time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(45);
/// Enough for a bulk response with an error for each line.
const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// A request that no server refuses for its size.
const SMALL_BYTES: usize = 16 << 10;

/// A target of the spec, with its credentials.
pub(crate) struct LogServer {
    protocol: Protocol,
    url: String,
    tls: Tls,
    /// The scheme and the credentials of the `Authorization` header.
    authorization: Option<(&'static str, Secret)>,
    /// Servers quote credentials in their errors.
    mask: Mask,
}

/// The protocol of a target.
pub(crate) fn protocol(target: &LogTarget) -> Protocol {
    match target.protocol {
        LogProtocol::Elasticsearch => Protocol::Elasticsearch,
        LogProtocol::Loki => Protocol::Loki,
        LogProtocol::VictoriaLogs => Protocol::VictoriaLogs,
        LogProtocol::Syslog => Protocol::Syslog,
    }
}

impl LogServer {
    /// `root`: the spec's folder. `secret`: the value of the target's password or token.
    pub(crate) fn new(target: &LogTarget, root: &str, secret: Option<Secret>) -> LogServer {
        let protocol = protocol(target);
        let authorization = secret.as_ref().map(Secret::expose).map(|secret| match &target.user {
            Some(user) => ("Basic", Secret::new(BASE64_STANDARD.encode(format!("{user}:{secret}")))),
            None if protocol == Protocol::Elasticsearch => ("ApiKey", Secret::new(secret.trim())),
            None => ("Bearer", Secret::new(secret.trim())),
        });
        let mask = Mask::new(secret.iter().chain(authorization.iter().map(|(_, credentials)| credentials)));
        // Other shippers want the whole path in their settings, so people copy it.
        let path = protocol.endpoint().and_then(|(path, _)| path.split('?').next()).unwrap_or("/");
        let url = target.url.trim_end_matches('/').trim_end_matches(path).to_owned();
        let tls = Tls::with_ca(target.ca.as_ref().map(|ca| Path::new(root).join(ca)));
        LogServer { protocol, url, tls, authorization, mask }
    }

    /// Sends documents once.
    pub(crate) async fn send(&self, documents: &[Document]) -> Reply {
        self.try_send(documents).await.unwrap_or_else(|why| Reply::All(Verdict::Retry(why)))
    }

    async fn try_send(&self, documents: &[Document]) -> Result<Reply, String> {
        let body = self.protocol.request(documents);
        let Some((path, content_type)) = self.protocol.endpoint() else {
            self.in_time(syslog::send(&self.url, self.tls.clone(), body.as_bytes())).await?;
            return Ok(Reply::All(Verdict::Accepted));
        };
        let url = format!("{}{path}", self.url);
        let response = match self.request("POST", &url, content_type, &body).await {
            // A server may answer 413 and close before it has read the body. Its answer is then lost, so the request is halved.
            Err(Error { why, is_cut_off: true }) if documents.len() > 1 && body.len() > SMALL_BYTES => {
                return Ok(Reply::All(Verdict::Refused(why)));
            }
            response => response?,
        };
        let reply = self.protocol.reply(response.code, &response.body, response.summary());
        // A refusal that an empty request gets too is not about the line: HTTP to a TLS port, for example.
        if let (Reply::All(Verdict::Refused(why)), [_]) = (&reply, documents)
            && self.request("POST", &url, content_type, &self.protocol.request(&[])).await?.summary() == *why
        {
            return Err(why.clone());
        }
        Ok(reply)
    }

    async fn request(
        &self,
        method: &str,
        url: &str,
        content_type: &'static str,
        body: &str,
    ) -> Result<Response, Error> {
        let mut headers = vec![(header::CONTENT_TYPE, HeaderValue::from_static(content_type))];
        if let Some((scheme, credentials)) = &self.authorization {
            let value = HeaderValue::from_str(&format!("{scheme} {}", credentials.expose()));
            headers
                .push((header::AUTHORIZATION, value.map_err(|_| "the token contains a control character".to_owned())?));
        }
        let (target, tls) = (&Target::url(url)?, self.tls.clone());
        let request = Request { target, method, headers, body: body.as_bytes(), tls };
        let mut response = self.in_time(regrow_http::send(request, RESPONSE_BYTES_MAX)).await?;
        if !response.is_success() {
            response.status = self.mask.masked(response.status);
            response.body = self.mask.masked(String::from_utf8_lossy(&response.body).into()).into();
        }
        Ok(response)
    }

    async fn in_time<T>(&self, exchange: impl Future<Output = Result<T, impl Into<Error>>>) -> Result<T, Error> {
        let error: Error = match tokio::time::timeout(TIMEOUT, exchange).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => error.into(),
            Err(_) => format!("no response within {} s", TIMEOUT.as_secs()).into(),
        };
        Err(Error { why: format!("{}: {}", self.url, self.mask.masked(error.why)), ..error })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_request_that_is_cut_off_is_halved_and_no_line_is_given_up() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        std::thread::spawn(move || {
            listener.incoming().flatten().for_each(|mut it| _ = std::io::Read::read(&mut it, &mut [0; 1]))
        });
        let target = serde_json::from_value(serde_json::json!({"protocol": "loki", "url": url})).expect("a target");
        let server = LogServer::new(&target, "/", None);
        let line = || Document { key: "{}".to_owned(), body: "x".repeat(1 << 20) };
        let reply = server.send(&[line(), line()]).await;
        assert!(matches!(reply, Reply::All(Verdict::Refused(_))), "{reply:?}");
        assert!(matches!(server.send(&[line()]).await, Reply::All(Verdict::Retry(_))));
    }
}
