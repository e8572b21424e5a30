//! Serves the browser on this machine, and passes its requests on to an agent.

use super::admission::{Admission, Decision};
use super::local_user;
use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use hyper::body::Incoming;
use hyper_util::rt::{TokioIo, TokioTimer};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_client::connection::{Client, Relay};
use regrow_client::exit::{Code, Failure, say};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

/// The pause after an error of `accept`, as when there are too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const REFUSAL_BYTES_MAX: usize = 16 << 10;
const OTHER_USER: &str =
    "HTTP/1.1 403 Forbidden\r\nconnection: close\r\n\r\nThis tunnel is only for the user who runs `regrow ui`.\n";

/// Errors: no agent responds, or it has no page for these credentials.
pub(super) async fn check(client: &Client) -> Result<(), Failure> {
    let request = Request::get("/").header(header::HOST, "localhost").body(Body::empty()).map_err(Failure::failed)?;
    let response = Relay::to(client.clone()).send(request).await?;
    let status = response.status();
    if status.is_success() || status.is_redirection() {
        return Ok(());
    }
    let body = axum::body::to_bytes(Body::new(response.into_body()), REFUSAL_BYTES_MAX).await.unwrap_or_default();
    Err(match serde_json::from_slice(&body) {
        Ok(Refusal { kind: RefusalKind::Unauthenticated | RefusalKind::Denied, error }) => {
            Failure::new(Code::Refused, error)
        }
        Ok(Refusal { error, .. }) => Failure::failed(error),
        Err(_) => Failure::failed(format!("the agent responds to a request for its page with {status}")),
    })
}

/// Serves until the future is dropped.
pub(super) async fn serve(listener: TcpListener, client: Client, admission: Arc<Admission>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve_connection(stream, client.clone(), admission.clone()))),
            Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
        }
    }
}

async fn serve_connection(mut stream: TcpStream, client: Client, admission: Arc<Admission>) {
    if !local_user::is_own(&stream).await {
        let _ = stream.write_all(OTHER_USER.as_bytes()).await;
        let _ = stream.shutdown().await;
        // With unread input, closing would reset the connection before the response is read.
        let _ = tokio::time::timeout(ACCEPT_PAUSE, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        return;
    }
    let _ = stream.set_nodelay(true);
    let relay = Arc::new(Mutex::new(Relay::to(client)));
    let service = hyper::service::service_fn(move |request| {
        let (relay, admission) = (relay.clone(), admission.clone());
        async move { Ok::<_, Infallible>(respond(request, &mut *relay.lock().await, &admission).await) }
    });
    // Only the browser cares how the connection ended, and it knows.
    let _ = hyper::server::conn::http1::Builder::new()
        .timer(TokioTimer::new())
        .serve_connection(TokioIo::new(stream), service)
        .await;
}

async fn respond(mut request: Request<Incoming>, relay: &mut Relay, admission: &Admission) -> Response {
    match admission.decide(request.uri(), request.headers()) {
        Decision::Refuse(why) => (StatusCode::FORBIDDEN, why).into_response(),
        // After a redirect, a browser would still count the request as one of the site that had the link.
        Decision::LogIn { set_cookie, page } => {
            let headers = [(header::SET_COOKIE, set_cookie), (header::REFERRER_POLICY, "no-referrer".to_owned())];
            (headers, Html(format!(r#"<!DOCTYPE html><meta http-equiv="refresh" content="0; url={page}">"#)))
                .into_response()
        }
        Decision::PassOn => {
            // They are the tunnel's, and those of other programs on this machine.
            request.headers_mut().remove(header::COOKIE);
            request.headers_mut().remove(header::AUTHORIZATION);
            match relay.send(request).await {
                Ok(response) => response.map(Body::new),
                Err(failure) => {
                    say(format!("regrow: {failure}"));
                    (StatusCode::BAD_GATEWAY, failure.to_string()).into_response()
                }
            }
        }
    }
}
