//! `GET /metrics`: what monitoring reads, in Prometheus' text format.

use crate::mount::{Api, Permission};
use crate::wire::Refusal;
use crate::{AgentError, BoxFuture};
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use regrow_control::access::Asked;
use regrow_control::metrics::{CONTENT_TYPE, Page};
use regrow_model::Kind;
use std::sync::Arc;

/// An agent that can be monitored.
pub trait Metrics: Send + Sync + 'static {
    /// All of its metrics. Answers while the store is unreachable. Errors: `Unavailable`, the agent is ending.
    fn page(&self) -> BoxFuture<'_, Result<Page, AgentError>>;
}

const PERMISSIONS: &[Permission] = &[("/metrics", |_| Asked::Overview(Kind::Cluster))];

/// The API of metrics.
pub fn api(metrics: Arc<dyn Metrics>) -> Api {
    Api::new("/metrics", PERMISSIONS).route("/metrics", get(page)).with_state(metrics)
}

async fn page(State(metrics): State<Arc<dyn Metrics>>) -> Result<Response, Refusal> {
    let page = metrics.page().await?;
    Ok(([(header::CONTENT_TYPE, CONTENT_TYPE)], page.into_text()).into_response())
}
