//! The store as a member of an etcd cluster.

pub mod api;
pub mod cli;
pub mod cluster_id;

use api::{EtcdApi, Identity, Member, serve};
use cluster_id::cluster_id;
use futures_util::FutureExt;
use regrow_agent::store_location::{HostedStore, opening};
use regrow_agent::{Agent, DirectStore, Feature, Memo, Setup, Task, Ticker};
use regrow_api::access::{Audit, Guard};
use regrow_client::exit::Failure;
use regrow_model::View;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::UnixListener;
use tokio::sync::watch;

/// Serves the etcd API on its listeners, and the store in the data folder on its socket.
pub async fn start(setup: &mut Setup, store: DirectStore) -> Result<Feature, Failure> {
    let own = Identity::new(setup.agent.node.as_str(), setup.listeners.etcd_urls.clone());
    let cluster = cluster_id(setup, own.cluster()).await?;
    let Setup { agent, listeners, .. } = setup;
    let (members, known) = watch::channel(agent.inspect(|it| members_of(it.view())).await.unwrap_or_default());
    let api = EtcdApi::new(Arc::new(store.switch), own.among(cluster, known), setup.guard.clone());
    let mut servers: Vec<_> = listeners.etcd.drain(..).map(|listener| serve(listener, api.clone()).boxed()).collect();
    let hosted = listeners.hosted_store.take();
    servers.extend(hosted.map(|listener| serve_hosted(listener, store.hosted, agent.clone()).boxed()));
    let task = Task::new("etcd-members", (agent.clone(), members), follow_members);
    let tasks = vec![task.every(Duration::from_secs(60)).on_change(Duration::from_millis(200))];
    Ok(Feature { tasks, servers, ..Feature::default() })
}

async fn follow_members((agent, members): (Agent, watch::Sender<Vec<Member>>), mut ticker: Ticker) {
    let mut serving = Memo::new(|view| view.versions.nodes, members_of);
    ticker.ignore_instances(true);
    while let Ok(current) = serving.get(&agent).await {
        members.send_replace(current.clone());
        ticker.tick().await;
    }
}

/// The agents that serve the etcd API for clients on other nodes, by name.
fn members_of(view: &View) -> Vec<Member> {
    let serving = view.nodes.iter().filter(|(_, node)| !node.away && !node.etcd.is_empty());
    serving.map(|(name, node)| Member { name: name.to_string(), urls: node.etcd.clone() }).collect()
}

/// The store is opened for the first client. Its connection is closed, and it connects again.
async fn serve_hosted(listener: UnixListener, hosted: HostedStore, agent: Agent) {
    let engine = loop {
        if let Err(error) = listener.accept().await {
            return tracing::error!(%error, "cannot serve the hosted store's socket");
        }
        match hosted.open() {
            Ok(engine) => break engine,
            Err(error) => tracing::error!("{}", opening(&agent.data, &error)),
        }
    };
    // Another identity than that of the agent's etcd API, which may forward to a store elsewhere.
    let identity = Identity::new(&format!("{}/hosted", agent.node), Vec::new());
    // Only the owner of the data folder can open the socket.
    serve(listener, EtcdApi::new(Arc::new(engine), identity, Guard::open(Audit::off()))).await;
}
