//! The variables that a job has from its app. Their secrets are read and masked with the job's own.

use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_model::observed::WorldError;
use regrow_model::run::{Order, Run};
use regrow_model::sandbox::AppTraffic;
use regrow_model::spec::command::expand;
use regrow_model::spec::{self, LinkVariable, inline_secret};
use regrow_node::sandbox::FirewallLease;
use regrow_node::secrets::encoded;
use regrow_scheduler::network::Addresses;
use regrow_text::Secret;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Why a run cannot have its part of the node's network.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunNetworkError {
    #[error("{0} needs a node, and this worker has no agent")]
    NoAgent(String),
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    Node(#[from] WorldError),
}

/// The order's own secrets, and those in its variables as `secret.NAME`.
pub(crate) fn with_secrets(order: &Order) -> BTreeMap<String, spec::Secret> {
    let inline = order.environment.values().flat_map(|text| inline_secret::all(text)).map(|(name, _)| {
        (format!("secret.{name}"), spec::Secret { secret: Some(name), file: None, env: None, key: None })
    });
    inline.chain(order.secrets.clone()).collect()
}

/// The run with the addresses of services in its variables. This node serves them when it returns.
pub(crate) async fn with_addresses<'a>(run: &'a Run, agent: Option<&Agent>) -> Result<Cow<'a, Run>, RunNetworkError> {
    let variables = LinkVariable::all(run.order.environment.values());
    let Some(first) = variables.first() else { return Ok(Cow::Borrowed(run)) };
    let agent = agent.ok_or_else(|| RunNetworkError::NoAgent(format!("`{first}`")))?;
    let mut run = run.clone();
    let filled = agent.inspect(move |it| {
        let addresses = Addresses::on(it.view(), it.node());
        std::sync::Arc::make_mut(&mut run.order)
            .environment
            .values_mut()
            .for_each(|text| *text = LinkVariable::replace(text, |it| addresses.value(&it)));
        (run, addresses.links(variables))
    });
    let (run, links) = filled.await?;
    agent.world.links().open_for_job(links).await?;
    Ok(Cow::Owned(run))
}

/// Confines a sandboxed run to the services in its variables; `None`: it has no sandbox.
pub(crate) async fn firewall_lease(
    order: &Order,
    agent: Option<&Agent>,
) -> Result<Option<FirewallLease>, RunNetworkError> {
    let Some(sandbox) = &order.sandbox else { return Ok(None) };
    let agent = agent.ok_or_else(|| RunNetworkError::NoAgent("a sandbox".to_owned()))?;
    let variables = LinkVariable::all(order.environment.values());
    let links =
        agent.inspect(|reconciler| Addresses::on(reconciler.view(), reconciler.node()).links(variables)).await?;
    let traffic = AppTraffic { firewall: sandbox.app.firewall.clone(), links, ..AppTraffic::default() };
    let lease = agent.world.links().firewall.lease(&sandbox.app.name, traffic).await?;
    Ok(Some(lease))
}

/// Whether one of [`with_secrets`] is no variable of its own.
pub(super) fn is_only_part(order: &Order, name: &str) -> bool {
    inline_secret::named(name).is_some() && !order.secrets.contains_key(name)
}

/// `secrets`: the values of [`with_secrets`].
pub(super) fn filled_in(order: &Order, secrets: &BTreeMap<String, Secret>) -> BTreeMap<String, String> {
    let value = |name, encoding| {
        encoded(secrets.get(&format!("secret.{name}")).map_or("", Secret::expose), encoding).replace('$', "$$")
    };
    let filled = |text| expand(&inline_secret::replace(text, value), |_| None).ok();
    order.environment.iter().filter_map(|(name, text)| Some((name.clone(), filled(text)?))).collect()
}
