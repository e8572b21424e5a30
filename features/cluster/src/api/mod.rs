//! Joining and leaving over HTTP.

mod join;
mod keys;
mod removal;

pub(crate) use keys::findings;

use crate::client::agents;
use crate::tasks::Retired;
use crate::tokens;
use crate::wire::{self, CreatedToken, PublicAuthority, TokenLine};
use axum::extract::{Path, State};
use axum::http::Method;
use axum::routing::post;
use axum::{Extension, Json};
use regrow_agent::other_agents::refused;
use regrow_agent::{Agent, Setup};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, FORM_BYTES_MAX, Permission, Query, name};
use regrow_api::openapi::{JsonBody, Route};
use regrow_api::wire::Refusal;
use regrow_client::context::{CLUSTER_INFO, ClusterInfo};
use regrow_client::credentials::Endpoints;
use regrow_client::keys::{CA, CA_KEY, CRL, Folder};
use regrow_control::access::{Access, Asked};
use regrow_model::{Kind, Name};
use regrow_scheduler::network;
use regrow_store::relocate::Switch;
use std::sync::Arc;
use tokio::sync::Mutex;

const PERMISSIONS: &[Permission] = &[
    (CLUSTER_INFO, |_| Asked::Overview(Kind::Cluster)),
    (wire::AUTHORITY, |_| Asked::Public),
    (wire::HOLDERS, |_| Asked::Objects(Access::Read, Kind::Cluster)),
    ("/api/cluster/reach/*", |_| Asked::Objects(Access::Read, Kind::Cluster)),
    (wire::ETCD_VERSION, |_| Asked::Objects(Access::Read, Kind::Cluster)),
    (wire::JOIN, |_| Asked::Signed),
    ("/api/cluster/join-tokens/*", |request| Asked::Credentials(request.access())),
    ("/api/cluster/keys/*", |_| Asked::Maintenance("fetch the cluster's keys")),
    ("/api/cluster/node-tokens/*", |request| Asked::Credentials(request.access())),
    (wire::RETIRE, |_| Asked::Maintenance("take the keys from a node")),
    (wire::EXPEL, |_| Asked::Maintenance("revoke a node")),
];

struct ClusterApi {
    agent: Agent,
    folder: Folder,
    /// `None` on a worker.
    switch: Option<Switch>,
    /// The store in this agent's settings.
    configured_store: Option<Endpoints>,
    retired: Retired,
    /// One machine at a time is admitted, so that no two get one name.
    admitting: Mutex<()>,
}

type Shared = State<Arc<ClusterApi>>;
type Answered<T> = Result<Json<T>, Refusal>;

pub(crate) fn api(setup: &Setup, retired: Retired) -> Api {
    let joining =
        Route::internal(wire::JOIN, "Admits a machine that has a join token.", Method::POST, post(join::join));
    Api::new(CLUSTER_INFO, PERMISSIONS)
        .get(CLUSTER_INFO, "This agent's role, the cluster's CA, and some control nodes.", info)
        .with(
            Route::get(wire::AUTHORITY, "The certificates and revocations of the cluster's CA.", authority)
                .without_credentials(),
        )
        .get(wire::HOLDERS, "The running nodes that have the key of the CA.", holders)
        .internal(
            Method::GET,
            "/api/cluster/reach/{node}",
            "Tests whether a node's agent responds at its address.",
            reach,
        )
        .internal(Method::GET, wire::ETCD_VERSION, "The version of etcd on this node.", etcd_version)
        .get(wire::TOKENS, "The join tokens that can still be used.", list_tokens)
        .post(wire::TOKENS, "Creates a join token. Only this response has its secret.", create_token)
        .post("/api/cluster/join-tokens/{id}/revoke", "Revokes a join token.", revoke_token)
        .with(joining.without_credentials().limit(FORM_BYTES_MAX))
        .internal(Method::POST, wire::MASTER_KEYS, "Gives a control node the master keys.", keys::master)
        .internal(Method::POST, wire::AUTHORITY_KEYS, "Gives a control node the keys of the CA.", keys::authority)
        .internal(
            Method::GET,
            "/api/cluster/node-tokens/{node}",
            "The tokens that would end with a node.",
            removal::tokens,
        )
        .internal(
            Method::POST,
            "/api/cluster/node-tokens/{node}/keep",
            "Lets those tokens outlast the node.",
            removal::keep_tokens,
        )
        .internal(
            Method::POST,
            wire::RETIRE,
            "Makes a node erase the key of the CA before it is removed.",
            removal::retire,
        )
        .internal(
            Method::POST,
            wire::EXPEL,
            "Revokes the certificates and tokens of a node that has left.",
            removal::expel,
        )
        .with_state(Arc::new(ClusterApi {
            agent: setup.agent.clone(),
            folder: Folder::of(&setup.agent.data),
            switch: setup.direct.as_ref().map(|store| store.switch.clone()),
            configured_store: setup.settings.store.clone(),
            retired,
            admitting: Mutex::default(),
        }))
}

async fn info(State(api): Shared) -> Answered<ClusterInfo> {
    let private_port = api.agent.inspect(|state| network::settings(state.view()).map(|network| network.port)).await?;
    Ok(Json(ClusterInfo {
        private_port,
        node: api.agent.node.clone(),
        authority: public_certificates(&api.folder),
        has_authority_key: api.retired.try_lock().is_ok() && api.folder.path(CA_KEY).exists(),
        shares_keys: api.agent.shares_keys,
        worker: api.agent.is_worker(),
        agents: agents::lasting(&api.agent).await?.into_iter().collect(),
    }))
}

async fn authority(State(api): Shared) -> Answered<PublicAuthority> {
    let revocations = api.folder.read_if_there(CRL).map_err(refused)?;
    Ok(Json(PublicAuthority { certificates: public_certificates(&api.folder), revocations }))
}

async fn holders(State(api): Shared) -> Answered<Vec<Name>> {
    Ok(Json(agents::holders(&api.agent).await?))
}

async fn reach(State(api): Shared, Path(node): Path<String>, Query(hop): Query<wire::Hop>) -> Answered<()> {
    agents::reach(&api.agent, name(&node)?, hop).await?;
    Ok(Json(()))
}

async fn etcd_version() -> Json<Option<String>> {
    Json(regrow_agent::installed_etcd().await.map(|version| version.to_string()))
}

async fn list_tokens(State(api): Shared) -> Answered<Vec<TokenLine>> {
    Ok(Json(tokens::list(&api.agent).await?))
}

async fn create_token(
    State(api): Shared,
    context: Extension<RequestContext>,
    body: JsonBody<wire::TokenRequest>,
) -> Answered<CreatedToken> {
    Ok(Json(tokens::create(&api.agent, context.caller(), body.read()?).await?))
}

async fn revoke_token(State(api): Shared, Path(id): Path<String>) -> Answered<()> {
    tokens::revoke(&api.agent, &name(&id)?).await?;
    Ok(Json(()))
}

/// Only the certificates of `ca.pem`: somebody may keep a key in the same file.
fn public_certificates(folder: &Folder) -> String {
    let all = regrow_client::keys::certificates(&folder.path(CA)).unwrap_or_default();
    all.iter().map(|der| regrow_client::keys::pem("CERTIFICATE", der)).collect()
}
