//! `POST /api/registry`: what `regrow service` sends.

use super::{authorize, definition, fields};
use crate::registry::RegistryApi;
use axum::extract::State;
use axum::{Extension, Json};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, usage};
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_control::access::REGISTER_SOME;
use regrow_model::registry::{Host, Id, Probe};
use regrow_model::spec::is_loopback_url;
use regrow_scheduler::registry::{AGENT_CHECK, Catalog, Definitions, Operation, Request};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const PERMISSIONS: &[Permission] = &[("/api/registry", |_| REGISTER_SOME)];

/// A change of the registry. The response lists what changed, for people.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RegistryRequest {
    /// The node. Default: that of the agent.
    pub node: Option<String>,
    /// The change to make on that node.
    pub change: RegistryChange,
    /// Only say what would change.
    #[serde(default)]
    pub dry_run: bool,
}

/// The operation of a [`RegistryRequest`].
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RegistryChange {
    /// Registers what a service file defines.
    Register {
        /// The text of the file.
        file: String,
        /// The address of a node without an agent.
        address: Option<String>,
    },
    /// Removes an endpoint, by its id.
    Deregister(String),
    /// Removes all that is registered on the node.
    DeregisterNode,
    /// Begins or ends maintenance.
    Maintenance {
        /// The endpoint.
        id: String,
        /// Why; `None` ends it.
        reason: Option<String>,
    },
}

/// Regrow's own API of the registry.
pub fn api(registry: Arc<RegistryApi>) -> Api {
    Api::new("/api/registry", PERMISSIONS)
        .post("/api/registry", "Registers or removes services and checks, as `regrow service` does.", change)
        .with_state(registry)
}

async fn change(
    State(registry): State<Arc<RegistryApi>>,
    Extension(context): Extension<RequestContext>,
    body: JsonBody<RegistryRequest>,
) -> Result<Json<Vec<String>>, Refusal> {
    let RegistryRequest { node, change, dry_run } = body.read()?;
    let node = node.map_or_else(|| Ok(registry.node()), |node| Id::new(&node)).map_err(usage)?;
    let request = Request { node, operation: operation(change).map_err(usage)? };
    authorize(&context, &registry, &request).await?;
    if let Operation::Register { definitions, host, .. } = &request.operation {
        check_node(&registry.catalogs().borrow(), &request.node, host.as_ref(), definitions).map_err(usage)?;
    }
    let changes = registry.preview(request.clone()).await?;
    if !dry_run {
        registry.change(request).await?;
    }
    Ok(Json(changes))
}

fn operation(change: RegistryChange) -> Result<Operation, String> {
    Ok(match change {
        RegistryChange::Register { file, address } => {
            let definitions = definition::file(&file)?;
            if definitions == Definitions::default() {
                return Err("the file has no `service`, `services`, `check` or `checks`".to_owned());
            }
            let address =
                address.map(|address| fields::host(&address).ok_or("the address is no IP address or host name"));
            let host = address.transpose()?.map(|address| Host { address, ..Host::default() });
            Operation::Register { definitions, host, replace_checks: true }
        }
        RegistryChange::Deregister(id) => Operation::Deregister { id: Id::new(&id)?, why: None },
        RegistryChange::DeregisterNode => Operation::DeregisterNode,
        RegistryChange::Maintenance { id, reason } => Operation::Maintenance { endpoint: Some(Id::new(&id)?), reason },
    })
}

/// Refuses what people mix up between nodes with and without an agent.
fn check_node(catalog: &Catalog, name: &Id, host: Option<&Host>, definitions: &Definitions) -> Result<(), String> {
    let node = catalog.nodes.get(name);
    if node.is_some_and(|node| node.checks.contains_key(AGENT_CHECK)) {
        return host
            .map_or(Ok(()), |_| Err(format!("node {name} has an agent, which sets its address: leave out --address")));
    }
    let host = host.or(node.map(|node| &node.host));
    let address = &host.ok_or_else(|| format!("there is no node {name}: add --address if it has no agent"))?.address;
    let is_local = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
    for (id, (_, check)) in &definitions.checks {
        let asks_the_agents_machine = match check.definition.as_ref().map(|it| &it.probe) {
            Some(Probe::Ttl | Probe::Clock(_)) => return Err(format!("check {id} needs an agent on its node")),
            Some(Probe::Tcp { host, .. } | Probe::Protocol { host, .. }) => is_local(host),
            Some(Probe::Http(request)) => is_loopback_url(&request.url),
            Some(Probe::Script(_) | Probe::Alias { .. }) | None => false,
        };
        if asks_the_agents_machine && !is_local(address) {
            return Err(format!("check {id} runs on one of the agents: write {address} in it instead of localhost"));
        }
    }
    Ok(())
}
