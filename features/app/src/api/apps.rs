//! The routes below `/api/apps`, by which a folder is deployed.

use super::http::Backend;
use super::releases::Changed;
use super::{app_builds, changes, commands, permissions, releases};
use crate::client::blobs::BATCH_MAX;
use crate::client::compression::Compression;
use crate::client::pipe::{self, blocking};
use crate::decide::default_spec::DATABASE_URL;
use crate::tasks::server_build::docker;
use crate::wire::builds::BuilderFacts;
use crate::wire::{AppDetails, Origin};
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::http::Method;
use axum::{Extension, Json};
use futures_util::TryStreamExt;
use regrow_agent::api::cluster::{by, command};
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, Query, name, read, usage};
use regrow_api::wire::Applied;
use regrow_api::wire::{BODY_BYTES_MAX, Refusal};
use regrow_app_planner::{Deploy, Operation, Request};
use regrow_control::access::{Access, Asked, Identity};
use regrow_control::reconcile::Command;
use regrow_model::app::{App, AppSettings, RemovedApp, owner};
use regrow_model::format;
use regrow_model::limits::RELEASES_KEPT;
use regrow_model::spec::Engine;
use regrow_model::spec::NodeSelector;
use regrow_model::{Digest, Kind, Name, Ref, View};
use regrow_node::clock::now;
use regrow_proxy_planner as route;
use regrow_scheduler::{data, network};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::io;

const PERMISSIONS: &[Permission] = &[("/api/apps/*", permissions::of_apps)];

#[derive(Deserialize, JsonSchema)]
struct RemoveQuery {
    #[serde(default)]
    force: bool,
}

#[derive(Deserialize)]
pub(super) struct SendQuery {
    #[serde(default)]
    compression: Compression,
}

pub(crate) fn api(backend: Backend) -> Api {
    Api::new("/api/apps", PERMISSIONS)
        .get("/api/apps/{name}", "The settings, routes and health of an app. It is empty for a new app.", show)
        .internal(
            Method::POST,
            "/api/apps/{name}/missing",
            "Names the files of an upload that this node lacks.",
            missing,
        )
        .internal(Method::PUT, "/api/apps/{name}/files", "Takes files of an upload, as a tar archive.", receive)
        .internal(Method::POST, "/api/apps/{name}/files", "Responds with files of an upload, as a tar archive.", send)
        .internal(
            Method::POST,
            "/api/apps/{name}/build",
            "Builds an upload, and streams the output.",
            app_builds::build,
        )
        .post("/api/apps/{name}/plan", "The changes that the release of an upload would make.", releases::plan)
        .post("/api/apps/{name}/releases", "Queues the release of an upload.", releases::release)
        .post(
            "/api/apps/{name}/changes",
            "Queues a release with other variables, domains or databases.",
            changes::amend,
        )
        .post("/api/apps/{name}/changes/plan", "The changes that such a release would make.", changes::plan)
        .post("/api/apps/{name}/variables", "The app's variables with their values.", commands::reveal)
        .with(commands::operation(
            "/api/apps/{name}/scale",
            "Sets the sizes of groups, by their names in the app.",
            Operation::Scale,
        ))
        .with(commands::operation(
            "/api/apps/{name}/restart",
            "Replaces the instances of these groups. Empty: of all but the databases.",
            Operation::Restart,
        ))
        .with(commands::operation("/api/apps/{name}/rename", "Gives the app this name.", Operation::Rename))
        .post("/api/apps/{name}/visit", "Requests the first page of each of the app's sites.", commands::visit)
        .post("/api/apps/{name}/remove", "Stops and removes an app. Its data stays.", remove)
        .with_state(backend)
}

/// The files of apps for the workers that run them.
pub(crate) fn api_for_workers(backend: Backend) -> Api {
    Api::new("/api/uplink/files", &[("/api/uplink/files/*", |_| Asked::Uplink)])
        .internal(
            Method::POST,
            "/api/uplink/files/{name}",
            "Responds with the files of an app that a worker runs.",
            send_to_worker,
        )
        .with_state(backend)
}

async fn show(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
) -> Result<Json<AppDetails>, Refusal> {
    let app = name(&app)?;
    let node = backend.agent.node.clone();
    let asked = app.clone();
    let read = backend.agent.report(move |snapshot| {
        let has_container_nodes = snapshot.view.images.values().any(|images| images.no_docker.is_none());
        (running(&snapshot.view, &asked, node), has_container_nodes)
    });
    let (mut details, has_container_nodes) = read.await?;
    let may_build_images = app_builds::may_build_images(caller.caller(), details.id.as_ref().unwrap_or(&app));
    details.builder = BuilderFacts { has_docker: docker::is_installed(), has_container_nodes, may_build_images };
    permissions::may_view(&caller, details.id.as_ref().unwrap_or(&app), &permissions::APPLY)?;
    Ok(Json(details))
}

pub(super) async fn missing(
    backend: State<Backend>,
    Path(app): Path<String>,
    body: Bytes,
) -> Result<Json<BTreeSet<Digest>>, Refusal> {
    let blobs = backend.deploys.blobs(&name(&app)?);
    let tree = read(body)?;
    blocking(move || blobs.missing(tree)).await.map(Json).map_err(|error| backend.not_stored(&error))
}

pub(super) async fn receive(backend: State<Backend>, Path(app): Path<String>, body: Body) -> Result<(), Refusal> {
    let blobs = backend.deploys.blobs(&name(&app)?);
    let mut archive = pipe::reader(body.into_data_stream().map_err(io::Error::other));
    // A client that is still sending would get a reset instead of the reason.
    let received =
        blocking(move || blobs.receive(&mut archive).inspect_err(|_| _ = io::copy(&mut archive, &mut io::sink())));
    received.await.map(drop).map_err(|error| backend.not_stored(&error))
}

pub(super) async fn send(
    backend: State<Backend>,
    Path(app): Path<String>,
    Query(query): Query<SendQuery>,
    body: Bytes,
) -> Result<Body, Refusal> {
    let (blobs, wanted): (_, BTreeSet<Digest>) = (backend.deploys.blobs(&name(&app)?), read(body)?);
    if wanted.len() > BATCH_MAX {
        return Err(usage(format!("ask for at most {BATCH_MAX} files at a time")));
    }
    Ok(Body::from_stream(pipe::stream(move |to| query.compression.write(to, |archive| blobs.send(&wanted, archive)))))
}

async fn send_to_worker(
    backend: State<Backend>,
    path: Path<String>,
    query: Query<SendQuery>,
    caller: Extension<RequestContext>,
    body: Body,
) -> Result<Body, Refusal> {
    if let Some(Identity::Worker { name: worker }) = caller.caller().identity() {
        let app = name(&path)?;
        let worker = name(worker)?;
        if !backend
            .agent
            .inspect(move |reconciler| {
                Deploy::of(reconciler.view(), &app).is_ok_and(|deploy| deploy.is_needed_on(&worker))
            })
            .await?
        {
            caller.may_object(Access::Read, Kind::Deploy, &path)?;
        }
    }
    send(
        backend,
        path,
        query,
        axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|error| usage(error.to_string()))?,
    )
    .await
}

async fn remove(
    backend: State<Backend>,
    Path(app): Path<String>,
    Query(query): Query<RemoveQuery>,
    caller: Extension<RequestContext>,
) -> Changed<Applied> {
    let request = if query.force { Request::ForceRemove } else { Request::Remove };
    command(&backend.agent, by(&caller, Command::Deploy(name(&app)?, Box::new(request)))).await
}

impl Backend {
    fn not_stored(&self, error: &io::Error) -> Refusal {
        let text = format!("node/{} cannot take the files: {error}", self.agent.node);
        if error.kind() == io::ErrorKind::InvalidData { usage(text) } else { AgentError::Refused(text).into() }
    }
}

/// The settings have the names of the app's own spec, also for a copy. `this_node`: for an app that runs nowhere yet.
pub fn running(view: &View, app: &Name, this_node: Name) -> AppDetails {
    let deploy = App::named(view, app).map(Deploy);
    let removed = data::removed_app(view, app);
    let app = deploy.map(|deploy| deploy.name).or(removed.map(|removed| &removed.name)).unwrap_or(app);
    let is_own = |kind, name: &Name| owner(view, &Ref::new(kind, name)) == Some(app);
    let mut found = AppDetails { id: Some(app.clone()), format: format::CURRENT, ..AppDetails::default() };
    let prefix = view.apps.get(app).and_then(|wanted| Some(format!("{}-", wanted.copy()?))).unwrap_or_default();
    let in_spec = |name: &Name| name.as_str().trim_prefix(&prefix).to_owned();
    let mut groups: Vec<_> = view.groups.iter().filter(|(name, _)| is_own(Kind::Group, name)).collect();
    groups.sort_by_key(|(_, group)| !group.spec.has_data());
    let node = groups.iter().find_map(|(name, group)| match &group.spec.placement.nodes[..] {
        [NodeSelector::Name(node)] => Some(node.clone()),
        _ => view.assignments_of(name).next().map(|(_, assignment)| assignment.node.clone()),
    });
    // After a move or a restore, the data is no longer on the node that `placement` names.
    let data_node = groups.iter().find_map(|(name, _)| data::node_of_group(view, name)).cloned();
    found.settings.node = Some(data_node.or(node).unwrap_or(this_node));
    found.settings.has_networks = groups.iter().any(|(_, group)| !group.spec.networks.is_empty());
    found.settings.is_private = network::is_in_use(view);
    found.settings.is_pinned =
        !groups.is_empty() && groups.iter().all(|(_, group)| !group.spec.placement.nodes.is_empty());
    found.settings.env_file = view.apps.get(app).and_then(|deploy| deploy.env_file.clone());
    found.settings.sizes = groups.iter().map(|(name, group)| (in_spec(name), group.spec.size)).collect();
    for route in route::statuses(view).into_iter().filter(|route| is_own(Kind::Route, &route.name)) {
        let mut domains = view.routes[&route.name].spec.domain.clone();
        domains.retain(|domain| deploy.is_none_or(|deploy| !deploy.current().settings.domains.contains(domain)));
        if !domains.is_empty() {
            found.settings.domains.insert(in_spec(&route.name), domains);
        }
        found.routes.push(route);
    }
    found.origin = match deploy {
        Some(deploy) if deploy.wanted.source.is_git() => Origin::default(),
        Some(deploy) => origin(deploy),
        None => removed.map(origin_of_data).unwrap_or_default(),
    };
    let stored = deploy
        .map(Deploy::settings)
        .or_else(|| removed.map(|removed| removed.settings.clone()))
        .unwrap_or_else(AppSettings::first);
    found.at = Some(now());
    found.settings.sandbox = stored.sandbox;
    found.settings.rootless_user = regrow_app_planner::rootless_user(view).map(str::to_owned);
    found.settings.builds_locally = stored.builds_locally;
    found.settings.skips_compose_override = stored.skips_compose_override;
    if let Some(deploy) = deploy {
        found.variables = deploy.current_variables().into_keys().collect();
        found.settings.is_released = deploy.state.current.is_some();
        found.build = stored.build;
        let shared = deploy.wanted.shared("");
        let mounted = groups.iter().flat_map(|(_, group)| &group.spec.volumes).map(|volume| &volume.source);
        let data = groups.iter().flat_map(|(_, group)| &group.spec.data).chain(mounted);
        for path in data.filter_map(|path| path.strip_prefix(&shared)).map(str::to_owned) {
            if !found.settings.data.contains(&path) {
                found.settings.data.push(path);
            }
        }
        found.settings.has_database_url =
            found.variables.contains(DATABASE_URL) || deploy.wanted.environment().contains_key(DATABASE_URL);
        found.engines = stored.databases.values().map(|database| database.engine()).collect();
        found.settings.has_database_url |= found.engines.contains(&Engine::Postgres);
        let volumes = groups.iter().flat_map(|(_, group)| &group.spec.volumes).filter(|volume| !volume.is_path());
        found.settings.volumes = volumes.map(|volume| volume.target.clone()).collect();
        found.health = deploy.health(now());
        found.groups_down = deploy.groups_down(now());
        found.postponed = deploy.postponed_updates().collect();
    }
    found
}

fn origin(deploy: Deploy<'_>) -> Origin {
    let healthy = deploy.history().rev().filter(|commit| commit.release.is_some());
    Origin {
        project: deploy.state.project.clone(),
        subjects: healthy.take(RELEASES_KEPT).map(|commit| commit.info.subject.clone()).collect(),
        copy: deploy.wanted.copy().cloned(),
        is_removed: false,
    }
}

fn origin_of_data(app: &RemovedApp) -> Origin {
    Origin { project: Some(app.project.clone()), is_removed: true, ..Origin::default() }
}
