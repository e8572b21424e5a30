//! Answers requests for services and pages that Regrow does not offer.

use axum::{
    extract::Request,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use tonic::body::Body;

use super::not_offered;

/// Answers a call of an unknown service, or a request for an unknown page.
pub(super) async fn unimplemented(request: Request) -> Response {
    let kind = request.headers().get(header::CONTENT_TYPE);
    if !kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        return (StatusCode::NOT_FOUND, "404 page not found\n").into_response();
    }
    let sentence = match request.uri().path().split('/').nth(1) {
        Some("etcdserverpb.Auth") => {
            "regrow: users and roles of etcd are not offered: `regrow token create` makes tokens, which serve as passwords"
        }
        _ => "regrow: this service is not offered by Regrow's etcd API",
    };
    not_offered(sentence).into_http::<Body>().into_response()
}
