//! The two steps of [`crate::preflight`], for the agent that applies a spec, and the network of a new cluster.

use crate::{Network, preflight};
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::Method;
use regrow_api::mount::{Api, Permission, read};
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_control::reconcile::Command;
use regrow_model::spec::NodeNetwork;
use regrow_model::{Kind, Name};
use regrow_scheduler::network::proposed_default;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::Arc;

pub(crate) const LISTEN: &str = "/api/network/listen";
pub(crate) const PROBE: &str = "/api/network/probe";

/// The caller chooses a port and addresses, so it needs as much as `apply`.
const PERMISSIONS: &[Permission] = &[("/api/network/*", |_| Asked::Objects(Access::Write, Kind::Cluster))];

#[derive(Serialize, Deserialize)]
pub(crate) struct Listen {
    pub(crate) settings: NodeNetwork,
    /// Where the others will send their questions.
    pub(crate) address: Option<IpAddr>,
}

pub(crate) fn api(network: Arc<Network>) -> Api {
    Api::new("/api/network", PERMISSIONS)
        .internal(
            Method::POST,
            LISTEN,
            "Listens at the port of the private network, for a test before it is turned on.",
            listen,
        )
        .internal(Method::POST, PROBE, "Sends to that port of the other nodes.", probe)
        .internal(Method::POST, "/api/network/default", "Turns the private network on in a new cluster.", make_default)
        .with_state(network)
}

async fn listen(network: State<Arc<Network>>, body: Bytes) -> Result<Json<Option<String>>, Refusal> {
    Ok(Json(preflight::listen(&network, read(body)?).await))
}

async fn probe(body: Bytes) -> Result<Json<Vec<Name>>, Refusal> {
    Ok(Json(preflight::probe(read(body)?).await))
}

async fn make_default(State(network): State<Arc<Network>>) -> Result<Json<()>, Refusal> {
    if let Some(settings) = network.agent.inspect(|reconciler| proposed_default(reconciler.view())).await? {
        preflight::check(network.clone(), settings).await?;
        network.agent.command(Command::DefaultNetwork).await?;
    }
    Ok(Json(()))
}
