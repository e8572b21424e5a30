//! A request as the variables of CGI, and a script's output as a response. Source: RFC 3875, 4.1 and 6.

use axum::body::{Body, Bytes};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use regrow_api::access::{Caller, Origin, Peer};

/// Credentials, headers that have a variable of their own, and `Proxy`, which would become `HTTP_PROXY`.
const NOT_TO_SCRIPTS: [&str; 7] =
    ["authorization", "proxy-authorization", "token", "cookie", "content-type", "content-length", "proxy"];
/// Headers that belong to the connection, or could replace a login.
const NOT_FROM_SCRIPTS: [&str; 6] =
    ["connection", "keep-alive", "transfer-encoding", "upgrade", "content-length", "set-cookie"];
/// Most headers of a response.
const HEADERS_MAX: usize = 100;

/// All but those of the path.
pub(super) fn variables(request: &Parts, peer: &Peer, caller: &Caller, body_bytes: usize) -> Vec<(String, String)> {
    let joined = |name: &HeaderName| {
        let values = request.headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()));
        values.collect::<Vec<_>>().join(", ")
    };
    let (address, is_tls) = match peer.origin {
        Origin::Tcp { remote, tls, .. } => (remote.ip().to_canonical().to_string(), tls),
        Origin::Unix { .. } => ("127.0.0.1".to_owned(), false),
    };
    let host =
        regrow_api::mount::host(&request.uri, &request.headers).parse().unwrap_or(Authority::from_static("localhost"));
    let mut all = vec![
        ("GATEWAY_INTERFACE", "CGI/1.1".to_owned()),
        ("SERVER_SOFTWARE", concat!("regrow/", env!("CARGO_PKG_VERSION")).to_owned()),
        ("SERVER_PROTOCOL", format!("{:?}", request.version)),
        ("SERVER_NAME", host.host().to_owned()),
        ("SERVER_PORT", host.port_u16().unwrap_or(if is_tls { 443 } else { 80 }).to_string()),
        ("HTTP_HOST", host.to_string()),
        ("REQUEST_METHOD", request.method.to_string()),
        ("REQUEST_URI", request.uri.path_and_query().map(ToString::to_string).unwrap_or_default()),
        ("QUERY_STRING", request.uri.query().unwrap_or_default().to_owned()),
        ("REMOTE_ADDR", address),
    ];
    all.extend((caller.name() != "anonymous").then(|| ("REMOTE_USER", caller.name().to_owned())));
    all.extend(is_tls.then(|| ("HTTPS", "on".to_owned())));
    if body_bytes > 0 || !request.method.is_safe() {
        all.extend([("CONTENT_LENGTH", body_bytes.to_string()), ("CONTENT_TYPE", joined(&header::CONTENT_TYPE))]);
    }
    // `X_A` could pass for an `X-A` that a proxy has set.
    let is_passed =
        |name: &str| !NOT_TO_SCRIPTS.contains(&name) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let headers = request.headers.keys().filter(|name| is_passed(name.as_str()));
    let headers =
        headers.map(|name| (format!("HTTP_{}", name.as_str().to_uppercase().replace('-', "_")), joined(name)));
    all.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(headers).collect()
}

/// Errors: what the script has done wrong, without its name.
pub(super) fn response(mut output: Bytes) -> Result<Response, &'static str> {
    const NO_HEADERS: &str = "must print headers such as `Content-Type: text/plain`, then an empty line";
    let (mut response, mut status) = (Response::new(Body::empty()), None);
    let headers = response.headers_mut();
    loop {
        let line = output.split_to(output.iter().position(|byte| *byte == b'\n').ok_or(NO_HEADERS)? + 1);
        if line.trim_ascii().is_empty() {
            break;
        }
        let colon =
            line.iter().position(|byte| *byte == b':').filter(|_| headers.len() < HEADERS_MAX).ok_or(NO_HEADERS)?;
        let name = HeaderName::from_bytes(line[..colon].trim_ascii()).map_err(|_| NO_HEADERS)?;
        let value = line[colon + 1..].trim_ascii();
        if name == "status" {
            let code = value.get(..3).and_then(|code| StatusCode::from_bytes(code).ok());
            status = Some(code.filter(|code| !code.is_informational()).ok_or("has printed a `Status` that is none")?);
        } else if !NOT_FROM_SCRIPTS.contains(&name.as_str()) {
            headers.append(name, HeaderValue::from_bytes(value).map_err(|_| NO_HEADERS)?);
        }
    }
    let default = if headers.contains_key(header::LOCATION) { StatusCode::FOUND } else { StatusCode::OK };
    headers.entry(header::CONTENT_TYPE).or_insert(HeaderValue::from_static("text/plain"));
    (*response.status_mut(), *response.body_mut()) = (status.unwrap_or(default), output.into());
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows which outputs are responses, and their status.
    #[test]
    fn outputs() {
        for (output, status) in [
            ("Content-type: text/html\n\n<p>", Some(200)),
            ("Content-Type:text/html\r\n\r\n\n", Some(200)),
            ("Status: 503 Busy\nSet-Cookie: a=b\n\n", Some(503)),
            ("Location: /cgi-bin/other\n\n", Some(302)),
            ("Status: 100\n\n", None),
            ("Content-Type: text/html\n<p>\n", None),
            ("{\"a\": 1}\n\n", None),
            ("", None),
        ] {
            let response = response(output.into()).ok();
            assert_eq!(response.as_ref().map(|response| response.status().as_u16()), status, "{output:?}");
            assert!(response.is_none_or(|response| !response.headers().contains_key(header::SET_COOKIE)));
        }
    }
}
