//! HTTP checks with Consul's options: what the server receives.

use crate::bench::WAIT_MAX;
use regrow_model::app::SiteRequest;
use regrow_model::spec::protocol::HttpRequest;
use regrow_node::{SiteError, look_request, visit_site};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

/// Shows which headers are added, replaced and dropped.
#[tokio::test]
async fn headers() {
    let (address, mut received) = server().await;
    let headers = [
        ("Host", "shop"),
        ("User-Agent", "probe"),
        ("Connection", "upgrade"),
        ("Content-Length", "99"),
        ("Transfer-Encoding", "chunked"),
        ("X-Regrow-Check", "0"),
    ];
    let request = post(&format!("http://me:p%40ss@{address}/429"), &headers);
    let answer = tokio::spawn(async move { look_request(&request, WAIT_MAX).await });
    assert_eq!(answer.await.unwrap(), Ok((429, "429 Status: reason".to_owned())));
    assert_eq!(
        received.try_recv().unwrap(),
        "POST /429 HTTP/1.1\r\nConnection: close\r\nhost: shop\r\nuser-agent: probe\r\naccept: */*\r\n\
         authorization: Basic bWU6cEBzcw==\r\nx-regrow-check: 1\r\nContent-Length: 7\r\n\r\nhunter2"
    );
}

/// Shows that credentials stay with the first server, and that every request is marked.
#[tokio::test]
async fn redirects() {
    let ((first, mut at_first), (second, mut at_second)) = (server().await, server().await);
    let url = format!("http://me:pass@{first}/307?/302?http://{second}/200");
    let request = post(&url, &[("X-Api-Key", "key"), ("Host", "shop")]);
    assert_eq!(look_request(&request, WAIT_MAX).await.unwrap().0, 200);
    for _ in 0..2 {
        let text = at_first.try_recv().unwrap();
        for part in ["POST", "authorization", "x-api-key", "x-regrow-check: 1", "hunter2"] {
            assert!(text.contains(part), "{text}");
        }
    }
    let headers = "User-Agent: regrow\r\nConnection: close\r\naccept: */*\r\nx-regrow-check: 1";
    assert_eq!(at_second.try_recv().unwrap(), format!("GET /200 HTTP/1.1\r\nHost: {second}\r\n{headers}\r\n\r\n"));
    assert_eq!(look_request(&HttpRequest { follow_redirects: false, ..request }, WAIT_MAX).await.unwrap().0, 307);

    let chain = |length| post(&format!("http://{first}{}/200", "/302?".repeat(length)), &[]);
    assert_eq!(look_request(&chain(10), WAIT_MAX).await.unwrap().0, 200);
    assert_eq!(look_request(&chain(11), WAIT_MAX).await, Err(format!("http://{first}: more than 10 redirects")));
}

/// Shows that a visit follows redirects only inside its site, and returns their cookies.
#[tokio::test]
async fn visits() {
    let (address, mut received) = server().await;
    let origin = format!("http://{address}");
    let visit = async |path: &str| {
        let site = SiteRequest { host: Some("shop.test".parse().unwrap()), path: path.to_owned(), is_secure: true };
        visit_site(&site, &origin, WAIT_MAX).await
    };
    assert_eq!(visit("/302?http://shop.test/500").await, Ok(500));
    assert!(!received.try_recv().unwrap().contains("cookie"));
    assert!(received.try_recv().unwrap().contains("cookie: seen=302\r\n"));
    assert_eq!(visit("/302?https://login.test/500").await, Ok(302));
    assert_eq!(visit("/302?https://shop.test:8443/500").await, Ok(302));
    // An empty location is the page itself.
    assert_eq!(visit("/301").await, Err(SiteError::EndlessRedirect));
}

/// Shows that an invalid request is not sent, and that neither its error nor `Debug` shows credentials.
#[tokio::test]
async fn invalid() {
    let (address, received) = server().await;
    let url = format!("http://me:hunter2@{address}/200");
    for request in [
        HttpRequest { method: "GET /".to_owned(), ..post(&url, &[]) },
        post(&url, &[("X-Key", "hunter2\r\nA: b")]),
        post(&url, &[("X Key", "hunter2")]),
        post(&url.replace("http", "ftp"), &[]),
        post("http://me:hunter2@", &[]),
    ] {
        let shown = format!("{} {request:?}", look_request(&request, WAIT_MAX).await.unwrap_err());
        assert!(!shown.contains("hunter2"), "{shown}");
    }
    assert!(received.is_empty());
}

/// Shows that the certificate is verified by default, and that the server gets `server_name`.
#[tokio::test]
async fn tls() {
    let certified = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).unwrap();
    let config = rustls::ServerConfig::builder_with_provider(regrow_sys::tls::provider());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = config.with_single_cert(vec![certified.cert.into()], certified.signing_key.into()).unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let request = post(&format!("https://{}/", listener.local_addr().unwrap()), &[]);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            stream.read_buf(&mut Vec::with_capacity(4096)).await.unwrap();
            let answer = format!("HTTP/1.1 204 {}\r\n\r\n", stream.get_ref().1.server_name().unwrap());
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    assert!(look_request(&request, WAIT_MAX).await.unwrap_err().contains("certificate"));
    let request = HttpRequest { skip_verify: true, server_name: Some("shop.test".to_owned()), ..request };
    assert_eq!(look_request(&request, WAIT_MAX).await, Ok((204, "204 shop.test".to_owned())));
}

fn post(url: &str, headers: &[(&str, &str)]) -> HttpRequest {
    HttpRequest {
        url: url.to_owned(),
        method: "POST".to_owned(),
        headers: headers.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        body: "hunter2".to_owned(),
        skip_verify: false,
        server_name: None,
        follow_redirects: true,
    }
}

/// Answers `/CODE?LOCATION` with that code and location. Returns its address and the requests that it receives.
async fn server() -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (sender, received) = mpsc::channel(64);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::with_capacity(4096);
            stream.read_buf(&mut request).await.unwrap();
            let request = String::from_utf8(request).unwrap();
            let path = &request.split(' ').nth(1).unwrap()[1..];
            let (code, location) = path.split_once('?').unwrap_or((path, ""));
            let cookie = format!("Set-Cookie: seen={code}; Secure");
            let answer = format!("HTTP/1.1 {code} Status\r\nLocation: {location}\r\n{cookie}\r\n\r\nreason");
            sender.try_send(request).unwrap();
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    (address, received)
}
