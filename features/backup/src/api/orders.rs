//! `POST /api/backup-orders/{node}` with an order. The response has a space every few seconds, and then the result as JSON.

use crate::client::local;
use crate::order::ORDERS;
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::Method;
use futures_util::{FutureExt, stream};
use regrow_agent::{Agent, other_agents};
use regrow_api::mount::{Api, Permission, name, read};
use regrow_api::wire::Refusal;
use regrow_control::access::Asked;
use std::convert::Infallible;
use std::time::Duration;

/// An order names any path of the node.
const PERMISSIONS: &[Permission] = &[("/api/backup-orders/*", |_| Asked::Maintenance("give orders for backups"))];

/// The spaces show both sides that the other is still there.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

pub(crate) fn api(agent: Agent) -> Api {
    Api::new(ORDERS, PERMISSIONS)
        .internal(
            Method::POST,
            "/api/backup-orders/{node}",
            "Carries out one step of a backup or a restore.",
            carry_out,
        )
        .with_state(agent)
}

/// The work runs while the response is read, so it ends with the connection.
async fn carry_out(State(agent): State<Agent>, Path(node): Path<String>, body: Bytes) -> Result<Body, Refusal> {
    other_agents::check_addressee(Some(&name(&node)?), &agent.node)?;
    let order = read(body)?;
    let work = async move { local::carry_out(&agent, order).await }.boxed();
    Ok(Body::from_stream(stream::unfold(Some(work), async |work| {
        let mut work = work?;
        let (text, rest) = match tokio::time::timeout(KEEP_ALIVE, &mut work).await {
            Ok(result) => (serde_json::json!(result).to_string(), None),
            Err(_) => (" ".to_owned(), Some(work)),
        };
        Some((Ok::<_, Infallible>(text), rest))
    })))
}
