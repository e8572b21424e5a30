//! The routes below `/api/apps`, by which a folder is deployed.

use super::http::Backend;
use super::{AppDetails, Diff, NewRelease, Origin, Queued};
use crate::client::blobs::BATCH_MAX;
use crate::client::pipe::{self, blocking};
use crate::tasks::builder;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Query, State};
use axum::response::IntoResponse;
use axum::routing::{get, post, put};
use axum::{Extension, Json};
use futures_util::TryStreamExt;
use regrow_agent::agent::order;
use regrow_agent::api::cluster::{by, command, may_use};
use regrow_api::AgentError;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, name, read, usage};
use regrow_api::wire::{BODY_BYTES_MAX, Refusal};
use regrow_control::access::{Access, Asked, Identity};
use regrow_control::features::app::{Deploy, DeployError, Request, Upload};
use regrow_control::features::{data, network, route};
use regrow_control::reconcile::Command;
use regrow_model::app::{CommitId, CommitInfo, RemovedApp, owner};
use regrow_model::key::Record;
use regrow_model::limits::RELEASES_KEPT;
use regrow_model::spec::NodeSelector;
use regrow_model::{CauseId, Digest, Kind, Name, Ref, View};
use regrow_node::clock::now;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io;

/// An upload runs any program on the nodes, so it needs as much as `apply`. The source code is for no one else.
const PERMISSIONS: &[Permission] = &[("/api/apps/*", |_| Asked::Objects(Access::Write, Kind::Cluster))];

/// Characters that the history keeps of an author or a subject.
const TEXT_MAX: usize = 200;
/// The limit of an upload's project as JSON.
const PROJECT_BYTES_MAX: usize = 16 << 10;

#[derive(Deserialize)]
struct RemoveQuery {
    #[serde(default)]
    force: bool,
}

pub(crate) fn api(backend: Backend) -> Api {
    Api::new("/api/apps", PERMISSIONS)
        .route("/api/apps/{name}", get(show))
        .route("/api/apps/{name}/missing", post(missing))
        .route("/api/apps/{name}/files", put(receive).post(send))
        .route("/api/apps/{name}/plan", post(plan))
        .route("/api/apps/{name}/releases", post(release))
        .route("/api/apps/{name}/remove", post(remove))
        .with_state(backend)
}

/// The files of apps for the workers that run them.
pub(crate) fn api_for_workers(backend: Backend) -> Api {
    Api::new("/api/uplink/files", &[("/api/uplink/files/*", |_| Asked::Uplink)])
        .route("/api/uplink/files/{name}", post(send_to_worker))
        .with_state(backend)
}

async fn show(backend: State<Backend>, Path(app): Path<String>) -> Result<Json<AppDetails>, Refusal> {
    let app = name(&app)?;
    let node = backend.agent.node.clone();
    Ok(Json(backend.agent.report(move |snapshot| running(&snapshot.view, &app, node)).await?))
}

async fn missing(
    backend: State<Backend>,
    Path(app): Path<String>,
    body: Bytes,
) -> Result<Json<BTreeSet<Digest>>, Refusal> {
    let blobs = backend.deploys.blobs(&name(&app)?);
    let tree = read(body)?;
    blocking(move || blobs.missing(tree)).await.map(Json).map_err(|error| backend.not_stored(&error))
}

async fn receive(backend: State<Backend>, Path(app): Path<String>, body: Body) -> Result<(), Refusal> {
    let blobs = backend.deploys.blobs(&name(&app)?);
    let mut archive = pipe::reader(body.into_data_stream().map_err(io::Error::other));
    // A client that is still sending would get a reset instead of the reason.
    let received =
        blocking(move || blobs.receive(&mut archive).inspect_err(|_| _ = io::copy(&mut archive, &mut io::sink())));
    received.await.map(drop).map_err(|error| backend.not_stored(&error))
}

async fn send(backend: State<Backend>, Path(app): Path<String>, body: Bytes) -> Result<Body, Refusal> {
    let (blobs, wanted): (_, BTreeSet<Digest>) = (backend.deploys.blobs(&name(&app)?), read(body)?);
    if wanted.len() > BATCH_MAX {
        return Err(usage(format!("ask for at most {BATCH_MAX} files at a time")));
    }
    Ok(Body::from_stream(pipe::stream(move |archive| blobs.send(&wanted, archive))))
}

async fn send_to_worker(
    backend: State<Backend>,
    path: Path<String>,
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
    send(backend, path, axum::body::to_bytes(body, BODY_BYTES_MAX).await.map_err(|error| usage(error.to_string()))?)
        .await
}

async fn plan(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: Bytes,
) -> Result<Json<Diff>, Refusal> {
    Ok(Json(backend.preview(&caller, name(&app)?, &read(body)?).await?))
}

async fn release(
    backend: State<Backend>,
    Path(app): Path<String>,
    caller: Extension<RequestContext>,
    body: Bytes,
) -> Result<(Extension<CauseId>, Json<Queued>), Refusal> {
    let app = name(&app)?;
    let release = NewRelease { new_secrets: Vec::new(), ..read(body)? };
    let Diff { commit, differences, refused } = backend.preview(&caller, app.clone(), &release).await?;
    let NewRelease { tree, author, subject, settings, project, new_secrets: _ } = release;
    if serde_json::json!(project).to_string().len() > PROJECT_BYTES_MAX {
        return Err(usage(format!("`project` has more than {PROJECT_BYTES_MAX} bytes")));
    }
    if let Some(why) = refused {
        return Err(AgentError::Refused(format!("{app} was not deployed: {why}")).into());
    }
    let line = |text: String| text.chars().filter(|c| !c.is_control()).take(TEXT_MAX).collect();
    let info = CommitInfo { id: commit.clone(), author: line(author), subject: line(subject), upload: Some(tree) };
    let upload = Box::new(Upload { info, folder: backend.deploys.folder_of_new(&app), settings, project });
    let answer = backend.agent.command(by(&caller, Command::Upload(app, upload))).await?;
    Ok((Extension(answer.cause), Json(Queued { commit, differences, revision: answer.revision })))
}

async fn remove(
    backend: State<Backend>,
    Path(app): Path<String>,
    Query(query): Query<RemoveQuery>,
    caller: Extension<RequestContext>,
) -> impl IntoResponse {
    let request = if query.force { Request::ForceRemove } else { Request::Remove };
    command(&backend.agent, by(&caller, Command::Deploy(name(&app)?, Box::new(request)))).await
}

impl Backend {
    /// Also refuses a caller who has no right to one of the app's secrets.
    async fn preview(&self, caller: &RequestContext, app: Name, release: &NewRelease) -> Result<Diff, Refusal> {
        let tree = release.tree;
        let settings = release.settings.clone();
        let new_secrets = release.new_secrets.clone();
        let snapshot = self.deploys.snapshot().await?;
        let folder = self.deploys.folder_of_new(&app);
        let cause = CauseId::new(now(), regrow_sys::random::random());
        let id = CommitId::of_upload(tree, &cause);
        let refusal = |error: DeployError| order(&error.into());
        let wanted =
            Deploy::for_upload(&snapshot.view, &app, &folder, &settings, &cause, |deploy| deploy.wanted.clone())
                .map_err(refusal)?;
        wanted.spec.environment_secrets().try_for_each(|secret| may_use(caller, secret.as_str()))?;
        let build = match builder::read_upload(&self.deploys, &snapshot.view, &app, wanted, tree).await {
            Ok(build) => build,
            Err(why) => return Ok(Diff::new(id, Err(why))),
        };
        build
            .resolved
            .definitions()
            .values()
            .flat_map(|definition| definition.secrets())
            .try_for_each(|secret| may_use(caller, secret.as_str()))?;
        let planned = self.agent.dry_run(move |snapshot| {
            Deploy::for_upload(
                &with_secrets(&snapshot.view, new_secrets.clone()),
                &app,
                &folder,
                &settings,
                &cause,
                |deploy| {
                    deploy.check_new_secrets(&new_secrets)?;
                    deploy.preview_new(&build.release(deploy)?, now())
                },
            )
        });
        Ok(Diff::new(id, planned.await?.map_err(refusal)?))
    }

    fn not_stored(&self, error: &io::Error) -> Refusal {
        let text = format!("node/{} cannot take the files: {error}", self.agent.node);
        if error.kind() == io::ErrorKind::InvalidData { usage(text) } else { AgentError::Refused(text).into() }
    }
}

/// The view as it will be when these secrets are set.
fn with_secrets(view: &View, names: Vec<Name>) -> Cow<'_, View> {
    let mut assumed = Cow::Borrowed(view);
    for name in names.into_iter().filter(|name| !view.secrets.contains_key(name)) {
        assumed.to_mut().put(Record::Secret(name, Default::default()), view.revision);
    }
    assumed
}

/// The settings have the names of the app's own spec, also for a copy. `this_node`: for an app that runs nowhere yet.
pub fn running(view: &View, app: &Name, this_node: Name) -> AppDetails {
    let (is_own, mut found) =
        (|kind, name: &Name| owner(view, &Ref::new(kind, name)) == Some(app), AppDetails::default());
    let prefix =
        view.deploys.get(app).and_then(|wanted| Some(format!("{}-", wanted.spec.copy.as_ref()?))).unwrap_or_default();
    let in_spec = |name: &Name| name.as_str().strip_prefix(&prefix).unwrap_or(name.as_str()).to_owned();
    let mut groups: Vec<_> = view.groups.iter().filter(|(name, _)| is_own(Kind::Group, name)).collect();
    groups.sort_by_key(|(_, group)| !group.spec.has_data());
    let node = groups.iter().find_map(|(name, group)| match &group.spec.placement.nodes[..] {
        [NodeSelector::Name(node)] => Some(node.clone()),
        _ => view.assignments_of(name).next().map(|(_, assignment)| assignment.node.clone()),
    });
    found.settings.node = Some(node.unwrap_or(this_node));
    found.settings.has_networks = groups.iter().any(|(_, group)| !group.spec.networks.is_empty());
    found.settings.is_private = network::is_in_use(view);
    found.settings.is_pinned =
        !groups.is_empty() && groups.iter().all(|(_, group)| !group.spec.placement.nodes.is_empty());
    found.settings.env_file = view.deploys.get(app).and_then(|deploy| deploy.env_file.clone());
    found.settings.sizes = groups.iter().map(|(name, group)| (in_spec(name), group.spec.size)).collect();
    for route in route::statuses(view).into_iter().filter(|route| is_own(Kind::Route, &route.name)) {
        found.settings.domains.insert(in_spec(&route.name), view.routes[&route.name].spec.domain.to_vec());
        found.routes.push(route);
    }
    let deploy = Deploy::of(view, app).ok();
    found.origin = Some(match deploy {
        Some(deploy) if deploy.wanted.source.is_git() => Origin::default(),
        Some(deploy) => origin(deploy),
        None => data::removed_app(view, app).map(origin_of_data).unwrap_or_default(),
    });
    if let Some(deploy) = deploy {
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
        copy: deploy.wanted.spec.copy.clone(),
        is_removed: false,
    }
}

fn origin_of_data(app: &RemovedApp) -> Origin {
    Origin { project: Some(app.project.clone()), is_removed: true, ..Origin::default() }
}
