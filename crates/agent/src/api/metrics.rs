//! `GET /metrics`: what monitoring reads, in Prometheus' text format.

use crate::Agent;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use regrow_api::mount::{Api, Permission};
use regrow_api::openapi::{Route, Shape};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use regrow_control::metrics::CONTENT_TYPE;
use regrow_model::Kind;

const PERMISSIONS: &[Permission] = &[("/metrics", |_| Asked::Overview(Kind::Cluster))];

/// The API of metrics.
pub fn api(metrics: Agent) -> Api {
    let route = Route::get("/metrics", "This node's metrics, for Prometheus.", page);
    Api::new("/metrics", PERMISSIONS)
        .with(route.answers(StatusCode::OK, "text/plain", Shape::of::<String>()))
        .with_state(metrics)
}

async fn page(State(metrics): State<Agent>) -> Result<Response, Refusal> {
    let page = metrics.metrics().await?;
    Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], page.into_text()).into_response())
}
