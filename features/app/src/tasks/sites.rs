//! Requests the first page of a site whose visitors get errors, and again until it works. Other sites get no request from here.

use crate::client::sites::{self, Sites};
use futures_util::future::BoxFuture;
use regrow_agent::{Agent, Ticker};
use regrow_api::AgentError;
use regrow_model::app::owner;
use regrow_model::{Kind, Name, Ref, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Each failed request may write a stack trace into the app's log.
pub(crate) const PERIOD: Duration = Duration::from_secs(15);
/// Reading the traffic asks every proxy, so only one of so many rounds does it.
const ROUNDS_PER_READING: u32 = 4;

/// Returns the routes that respond to most of their visitors with errors.
pub type ErringRoutes = Arc<dyn Fn() -> BoxFuture<'static, Result<BTreeSet<Name>, AgentError>> + Send + Sync>;

pub(crate) async fn run((agent, erring): (Agent, ErringRoutes), mut ticker: Ticker) {
    for number in (0..ROUNDS_PER_READING).cycle() {
        ticker.tick().await;
        let erring = if number == 0 { Some(&erring) } else { None };
        ticker.report(&round(&agent, erring).await);
    }
}

async fn round(agent: &Agent, erring: Option<&ErringRoutes>) -> Result<(), AgentError> {
    let has_sites = agent.inspect(|it| !it.view().apps.is_empty() && !it.view().routes.is_empty()).await?;
    let erring = match erring {
        Some(read) if has_sites => read().await?,
        Some(_) | None => BTreeSet::new(),
    };
    for (app, routes) in agent.inspect(move |reconciler| suspects(reconciler.view(), erring)).await? {
        sites::visit(agent, app, Sites::Of(routes)).await?;
    }
    Ok(())
}

/// By app, the routes that are known to fail, and those that err although they have healthy instances.
fn suspects(view: &View, erring: BTreeSet<Name>) -> BTreeMap<Name, BTreeSet<Name>> {
    let mut suspects = BTreeMap::<Name, BTreeSet<Name>>::new();
    for (app, state) in view.app_states.iter().filter(|(_, state)| !state.failing_sites.is_empty()) {
        suspects.insert(app.clone(), state.failing_sites.keys().cloned().collect());
    }
    for route in erring {
        let service = view.routes.get(&route).and_then(|route| route.spec.service.as_ref());
        let has_instances = service.is_some_and(|service| view.healthy(service).next().is_some());
        if has_instances && let Some(app) = owner(view, &Ref::new(Kind::Route, &route)) {
            suspects.entry(app.clone()).or_default().insert(route);
        }
    }
    suspects
}
