//! The routes by which a node builds for another one, and gets Docker. Workers have them too.

use super::apps::{missing, receive, send};
use super::http::Backend;
use super::permissions::APPLY;
use crate::tasks::server_build::log::BuildLog;
use crate::tasks::server_build::{docker, stages};
use crate::wire::builds::{BuildEvent, InstallScope, NODE_ROUTES};
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::Method;
use regrow_agent::other_agents::{self, refused};
use regrow_api::AgentError;
use regrow_api::mount::{Api, name, read};
use regrow_api::wire::Refusal;
use regrow_client::connection::Client;
use regrow_model::{Name, View};
use std::collections::BTreeMap;

pub(crate) fn api(backend: Backend) -> Api {
    Api::new(NODE_ROUTES, &[("/api/node-builds/*", |_| APPLY)])
        .internal(Method::POST, "/api/node-builds/docker", "Installs Docker on this node, or on all.", install_docker)
        .internal(
            Method::POST,
            "/api/node-builds/{name}/missing",
            "Names the files of a build that this node lacks.",
            missing,
        )
        .internal(Method::PUT, "/api/node-builds/{name}/files", "Takes the source of a build.", receive)
        .internal(Method::POST, "/api/node-builds/{name}/files", "Responds with the results of a build.", send)
        .internal(Method::POST, "/api/node-builds/{name}/run", "Builds an app for this node's architecture.", run)
        .with_state(backend)
}

async fn run(State(backend): State<Backend>, Path(app): Path<String>, body: Bytes) -> Result<Body, Refusal> {
    let app = name(&app)?;
    let order = read(body)?;
    Ok(BuildEvent::stream(|log| async move { stages::run(&backend.deploys, &app, &order, &log).await }))
}

/// Its result has the problem of each node that is still without Docker.
async fn install_docker(State(backend): State<Backend>, body: Bytes) -> Result<Body, Refusal> {
    let urls_of_nodes =
        |view: &View| view.nodes.keys().map(|node| (node.clone(), other_agents::url(view, node))).collect();
    let urls: BTreeMap<Name, _> = match read(body)? {
        InstallScope::Cluster => backend.agent.report(move |snapshot| urls_of_nodes(&snapshot.view)).await?,
        InstallScope::Node => [(backend.agent.node.clone(), Ok(String::new()))].into(),
    };
    Ok(BuildEvent::stream(|log| async move {
        let install = |_, client| install_on(client, log.clone());
        Ok::<_, AgentError>(backend.agent.ask_nodes(urls, docker::INSTALL_TIME_MAX.0, install, drop).await)
    }))
}

async fn install_on(client: Option<Client>, log: BuildLog) -> Result<(), AgentError> {
    let problem = match client {
        Some(client) => {
            let problems =
                BuildEvent::follow(&client, &format!("{NODE_ROUTES}/docker"), &InstallScope::Node, drop).await;
            BTreeMap::<Name, String>::into_values(problems.map_err(refused)?).next()
        }
        // It goes on without the client: an interrupted dpkg would need repair by hand.
        None => match tokio::spawn(async move { docker::install(&log).await }).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(error) => Some(error.to_string()),
        },
    };
    problem.map_or(Ok(()), |why| Err(AgentError::Refused(why)))
}
