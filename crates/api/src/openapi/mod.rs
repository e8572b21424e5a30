//! Routes that describe themselves, and the OpenAPI document of all of them.
//!
//! **Guarantees.** The description of a query, a JSON body and a JSON response comes from the types of the handler, so the compiler
//! checks it. Headers, streams and the fields of a form are written beside the handler. A test fails for a route without a description.

mod document;
mod handler;
mod route;

pub use handler::{DescribeArgument, DescribeHandler, DescribeResponse, JsonBody};
pub use route::{BYTES, Description, JSON, LINES, Operation, Route, Shape};

use crate::mount::{Api, Permission};
use axum::body::Bytes;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use regrow_control::access::Asked;
use std::sync::{Arc, LazyLock};

const PATH: &str = "/api/openapi.json";
const PERMISSIONS: &[Permission] = &[(PATH, |_| Asked::Store)];

/// Serves the document of these APIs, and of itself. It is written when it is first requested.
pub fn api(apis: &[Api]) -> Api {
    let mut all = Vec::from_iter(apis.iter().flat_map(Api::descriptions).cloned());
    all.push(route(Bytes::new).description);
    let text = Arc::new(LazyLock::new(move || Bytes::from(format!("{:#}\n", document::document(&all)))));
    Api::new("/api", PERMISSIONS).with(route(move || Bytes::clone(&text)))
}

fn route(text: impl Fn() -> Bytes + Clone + Send + Sync + 'static) -> Route<()> {
    let handler = move || async move { ([(header::CONTENT_TYPE, JSON)], text()).into_response() };
    let object = Shape::of::<serde_json::Map<String, serde_json::Value>>();
    Route::get(PATH, "This document.", handler).answers(StatusCode::OK, JSON, object)
}
