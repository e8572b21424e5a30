//! `GET /api/openapi.json`.

use super::api::Api;
use super::permissions::Permission;
use crate::openapi::{JSON, Route, Shape, document};
use axum::body::Bytes;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use regrow_control::access::Asked;
use std::sync::{Arc, LazyLock};

const PATH: &str = "/api/openapi.json";
const PERMISSIONS: &[Permission] = &[(PATH, |_| Asked::Store)];

/// Serves the document of these APIs, and of itself. It is written when it is first requested.
pub fn document_api(apis: &[Api]) -> Api {
    let mut all = Vec::from_iter(apis.iter().flat_map(Api::descriptions).cloned());
    all.push(route(Bytes::new).description);
    let text = Arc::new(LazyLock::new(move || Bytes::from(format!("{:#}\n", document(&all)))));
    Api::new("/api", PERMISSIONS).with(route(move || Bytes::clone(&text)))
}

fn route(text: impl Fn() -> Bytes + Clone + Send + Sync + 'static) -> Route<()> {
    let handler = move || async move { ([(header::CONTENT_TYPE, JSON)], text()).into_response() };
    let object = Shape::of::<serde_json::Map<String, serde_json::Value>>();
    Route::get(PATH, "This document.", handler).answers(StatusCode::OK, JSON, object)
}
