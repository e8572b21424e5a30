//! The data of instances.

use super::cluster::{Changed, by, command, instance};
use crate::{Agent, other_agents};
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::Method;
use axum::{Extension, Json};
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name, read};
use regrow_api::openapi::Route;
use regrow_api::wire::DataList;
use regrow_api::wire::Refusal;
use regrow_client::connection::Client;
use regrow_control::access::{Access, Asked};
use regrow_control::reconcile::Command;
use regrow_model::{Kind, Name};
use regrow_scheduler::data::{Request, listing};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long a node measures its data.
const MEASURE_TIME: Duration = Duration::from_secs(6);
/// How long its response is awaited.
const RESPONSE_TIME: Duration = Duration::from_secs(9);

const PERMISSIONS: &[Permission] = &[
    ("/api/data", |_| Asked::Objects(Access::Read, Kind::Cluster)),
    ("/api/data/instances/*", |request| Asked::Objects(request.access(), Kind::Instance)),
    // The caller chooses the paths.
    ("/api/data/nodes/*", |_| Asked::Objects(Access::Write, Kind::Cluster)),
];

/// Bytes by location.
type Sizes = BTreeMap<String, u64>;

/// The API of the instances' data.
pub fn api(agent: Agent) -> Api {
    Api::new("/api/data", PERMISSIONS)
        .get("/api/data", "The folders, files and volumes of instances, also orphaned ones.", list)
        .with(decide(
            "/api/data/instances/{id}/accept",
            "Lets an instance start on the data that it finds.",
            Request::Accept,
        ))
        .with(decide(
            "/api/data/instances/{id}/forget",
            "Removes an instance's orphaned data from the list. No file is deleted.",
            Request::Forget,
        ))
        .internal(Method::POST, "/api/data/nodes/{node}/sizes", "Measures data on this node.", sizes)
        .with_state(agent)
}

async fn list(State(agent): State<Agent>) -> Result<Json<DataList>, Refusal> {
    let listed = agent.report(|snapshot| {
        let data = listing::list(&snapshot.view);
        let urls = data.iter().map(|status| (status.node.clone(), other_agents::url(&snapshot.view, &status.node)));
        (urls.collect::<BTreeMap<_, _>>(), data)
    });
    let (urls, mut data) = listed.await?;
    let ask = |node: Name, client: Option<Client>| {
        let on_node = data.iter().filter(|status| status.node == node);
        let locations: Vec<String> = on_node.filter_map(|status| status.location.clone()).collect();
        let agent = agent.clone();
        async move {
            let path = format!("/api/data/nodes/{node}/sizes");
            let sizes = match client {
                Some(client) => client.post(&path, &locations).await.map_err(other_agents::refused)?,
                None => measure(&agent, locations).await,
            };
            Ok((node, sizes))
        }
    };
    let mut measured: BTreeMap<Name, Sizes> = BTreeMap::new();
    let unmeasured = agent.ask_nodes(urls, RESPONSE_TIME, ask, |response| measured.extend([response])).await;
    for status in &mut data {
        status.bytes = measured.get(&status.node).and_then(|sizes| sizes.get(status.location.as_ref()?)).copied();
    }
    Ok(Json(DataList { data, unmeasured }))
}

async fn sizes(State(agent): State<Agent>, Path(node): Path<String>, body: Bytes) -> Result<Json<Sizes>, Refusal> {
    other_agents::check_addressee(Some(&name(&node)?), &agent.node)?;
    Ok(Json(measure(&agent, read(body)?).await))
}

/// Each location gets its share of the remaining time, so that a huge one does not hide the sizes of the others.
async fn measure(agent: &Agent, locations: Vec<String>) -> Sizes {
    let end = Instant::now() + MEASURE_TIME;
    let mut sizes = Sizes::new();
    for location in locations {
        let now = Instant::now();
        let deadline = now + end.saturating_duration_since(now) / 2;
        if let Some(bytes) = agent.world.data().size(&location, deadline).await {
            sizes.insert(location, bytes);
        }
    }
    sizes
}

fn decide(path: &str, summary: &'static str, request: Request) -> Route<Agent> {
    Route::post(
        path,
        summary,
        async move |State(agent): State<Agent>,
                    context: Extension<RequestContext>,
                    Path(id): Path<String>|
                    -> Changed { command(&agent, by(&context, Command::Data(instance(&id)?, request))).await },
    )
}
