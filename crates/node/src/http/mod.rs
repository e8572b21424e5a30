//! The HTTP client of checks, probes and jobs. It connects directly, and is lenient with servers that break the rules of HTTP.
//!
//! Redirects are not followed here: a check that is sent elsewhere proves nothing about the endpoint.

mod answer;

use answer::RawResponse;
pub use answer::ReadMode;
use http::{HeaderName, HeaderValue};
use regrow_http::response::cut;
use regrow_http::tls::Tls;
use regrow_http::{Response, Target};
use std::borrow::Cow;
use std::collections::BTreeMap;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// Most of a check's answer that is read; enough for any reason, and the rest is not asked for.
pub(crate) const CHECK_BYTES_MAX: usize = 16 << 10;
/// An HTTP request, without the headers that every request has.
#[derive(Debug)]
pub struct Request<'a> {
    /// Where to.
    pub target: &'a Target,
    /// `GET`, `POST` …
    pub method: &'a str,
    /// `Host` and `User-Agent` replace the defaults.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// Empty for none.
    pub body: &'a [u8],
    /// For an `https://` target.
    pub tls: Tls,
    /// How much of the response is needed.
    pub mode: ReadMode,
}

/// Sends a request and reads at most `limit` bytes of the answer. The caller bounds the time.
///
/// Errors: there is no connection, or what came is not HTTP; for people.
pub async fn send(request: Request<'_>, limit: usize) -> Result<Response, String> {
    let Target { is_secure, authority, address, path } = request.target;
    let mut text = format!("{} {path} HTTP/1.1\r\n", request.method).into_bytes();
    for (name, default) in [("Host", authority.as_str()), ("User-Agent", "regrow")] {
        if !request.headers.iter().any(|(given, _)| given == name) {
            text.extend(format!("{name}: {default}\r\n").bytes());
        }
    }
    text.extend(b"Connection: close\r\n");
    for (name, value) in &request.headers {
        text.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    if !request.body.is_empty() || matches!(request.method, "POST" | "PUT" | "PATCH") {
        text.extend(format!("Content-Length: {}\r\n", request.body.len()).bytes());
    }
    text.extend(b"\r\n");
    text.extend(request.body);
    let (bodiless, mode) = (request.method == "HEAD", request.mode);
    let stream = TcpStream::connect(address).await.map_err(|source| regrow_sys::error::reason(&source))?;
    let answer = match is_secure {
        false => exchange(stream, &text, bodiless, mode, limit).await?,
        true => {
            let stream = regrow_http::tls::secure(stream, request.target.host(), request.tls).await?;
            exchange(stream, &text, bodiless, mode, limit).await?
        }
    };
    response(&answer)
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &[u8],
    bodiless: bool,
    mode: ReadMode,
    limit: usize,
) -> Result<Vec<u8>, String> {
    // A server may refuse a request before it has read it whole: then its answer says more than the broken connection.
    let sent = async {
        stream.write_all(request).await?;
        stream.flush().await
    };
    let sent = sent.await;
    let answer = answer::read(&mut stream, bodiless, mode, limit).await;
    match (answer, sent) {
        (Ok(answer), Err(source)) if answer.is_empty() => Err(regrow_sys::error::reason(&source)),
        (answer, _) => answer.map_err(|source| regrow_sys::error::reason(&source)),
    }
}

fn response(answer: &[u8]) -> Result<Response, String> {
    let (head, code, body) = match RawResponse::read(answer) {
        Some(read) => (read.head, read.code, read.body.into_owned()),
        // Its connection ended within its headers, or it is no HTTP.
        None => {
            let head = String::from_utf8_lossy(answer);
            let code = answer::code(&head);
            (head, code, Vec::new())
        }
    };
    let location = answer::header(&head, "location").map(str::to_owned);
    let retry_after = answer::header(&head, "retry-after")
        .and_then(|text| regrow_http::retry_after::retry_after(text, jiff::Timestamp::now()));
    let line = head.lines().next().unwrap_or_default();
    match line.split_once(' ').filter(|(version, _)| version.starts_with("HTTP/1.")) {
        Some((_, status)) => {
            Ok(Response { code, status: cut(status), location, retry_after, headers: answer::headers(&head), body })
        }
        None => {
            let got = cut(line);
            let got = if got.is_empty() { Cow::Borrowed("nothing") } else { Cow::Owned(format!("`{got}`")) };
            Err(format!("no HTTP answer, but {got}"))
        }
    }
}

/// One look: whether the answer is 2xx, and what was answered. The caller bounds the time.
pub(crate) async fn get(target: &Target, headers: &BTreeMap<String, String>) -> (bool, String) {
    let header = |(name, value): (&String, &String)| Some((name.parse().ok()?, value.parse().ok()?));
    let Some(mut headers) = headers.iter().map(header).collect::<Option<Vec<(HeaderName, HeaderValue)>>>() else {
        return (false, "one of its headers is not valid".to_owned());
    };
    if !headers.iter().any(|(name, _)| name == http::header::ACCEPT) {
        headers.push((http::header::ACCEPT, HeaderValue::from_static("*/*")));
    }
    let request = Request { target, method: "GET", headers, body: &[], tls: Tls::default(), mode: ReadMode::Status };
    match send(request, CHECK_BYTES_MAX).await {
        Ok(response) => judge(&response),
        Err(why) if why.starts_with("no HTTP answer") => (false, why),
        Err(why) => (false, format!("{}: {why}", target.address)),
    }
}

fn judge(response: &Response) -> (bool, String) {
    (response.is_success(), response.summary())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(url: &str) -> (String, String) {
        let target = Target::url(url).unwrap();
        (target.address, target.path)
    }

    /// Shows where each URL leads.
    #[test]
    fn urls() {
        let is = |authority: &str, path: &str| (authority.to_owned(), path.to_owned());
        assert_eq!(target("http://127.0.0.1:8080/healthz?x=1#y"), is("127.0.0.1:8080", "/healthz?x=1"));
        assert_eq!(target("http://name"), is("name:80", "/"));
        assert_eq!(target("http://[::1]:90/"), is("[::1]:90", "/"));
        assert_eq!(target("http://[::1]/"), is("[::1]:80", "/"));
        assert_eq!(target("http://name?q"), is("name:80", "/?q"));
        assert_eq!(target("https://name/x"), is("name:443", "/x"));
        let own = Target::url("https://[::1]:8443/").unwrap();
        assert_eq!((own.is_secure, own.host(), own.authority.as_str()), (true, "::1", "[::1]:8443"));
        assert_eq!(Target::url("http://me:secret@name/").unwrap().authority, "name");
        assert!(Target::url("ftp://name/").is_err());
        assert!(Target::url("http://name/a b\r\nX: y").is_err());
        assert_eq!(Target::endpoint("::1", 80, "x").unwrap().address, "[::1]:80");
        assert_eq!(Target::endpoint("10.0.0.1", 80, "x").unwrap().path, "/x");
    }

    /// Shows which answers pass and what is quoted of the others; nothing that a server sends is trusted.
    #[test]
    fn answers() {
        let check = |answer: &str, passing, says: &str| {
            let judged = response(answer.as_bytes()).map_or_else(|why| (false, why), |response| judge(&response));
            assert_eq!(judged, (passing, says.to_owned()));
        };
        check("HTTP/1.1 200 OK\r\nA: b\r\n\r\nbody", true, "200 OK");
        check("HTTP/1.0 204 No Content\r\n\r\n", true, "204 No Content");
        check(
            "HTTP/1.1 503 Service Unavailable\r\n\r\n\nno database\nmore",
            false,
            "503 Service Unavailable: no database",
        );
        check(
            "HTTP/1.1 500 Oh\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nno dis\r\n2\r\nk\n\r\n0\r\n\r\n",
            false,
            "500 Oh: no disk",
        );
        check("HTTP/1.1 301 Moved\r\n\r\n", false, "301 Moved");
        check("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", true, "200 OK");
        check("HTTP/1.1 100 Continue\r\n\r\n", false, "100 Continue");
        check("HTTP/1.1 2x0 OK\r\n\r\n", false, "2x0 OK");
        check("HTTP/1.1 \u{e9}\u{e9}\r\n\r\n", false, "\u{e9}\u{e9}");
        check("SSH-2.0-OpenSSH\r\n", false, "no HTTP answer, but `SSH-2.0-OpenSSH`");
        check("", false, "no HTTP answer, but nothing");
        check("HTTP/1.1\r\n\r\n", false, "no HTTP answer, but `HTTP/1.1`");
    }
}
