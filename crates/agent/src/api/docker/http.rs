//! The routes below `/api/docker`.

use super::{Addressee, FindImage, FoundImage, PushedImage};
use crate::docker::DockerApi;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, Path, State};
use axum::http::Method;
use axum::http::request::Parts;
use axum::{Extension, Json};
use futures_util::StreamExt;
use regrow_api::access::RequestContext;
use regrow_api::mount::{Api, Permission, Query, RequestLine, name, read, usage};
use regrow_api::openapi::DescribeArgument;
use regrow_api::openapi::JsonBody;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked};
use regrow_control::doctor::Finding;
use regrow_model::image::ImageName;
use regrow_model::{Kind, Name};
use regrow_scheduler::image::unused::Resource;
use schemars::JsonSchema;
use serde::Deserialize;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// An upload of which nothing arrives for so long has failed.
const SILENCE_MAX: Duration = Duration::from_secs(120);

type Backend = State<Arc<DockerApi>>;
type Answered<T> = Result<Json<T>, Refusal>;

const PERMISSIONS: &[Permission] = &[("/api/docker/*", asked)];

/// An image decides what runs, and `find` sends a password to a registry: both need as much as applying a spec.
fn asked(request: RequestLine<'_>) -> Asked<'static> {
    let access = if request.path.ends_with("/layers") { Access::Read } else { request.access() };
    Asked::Objects(access, Kind::Cluster)
}

/// The API of the nodes' Docker.
pub fn api(docker: Arc<DockerApi>) -> Api {
    Api::new("/api/docker", PERMISSIONS)
        .get("/api/docker/nodes", "The nodes that run containers.", nodes)
        .get("/api/docker/nodes/{node}/findings", "The problems of a node's Docker, for `regrow doctor`.", findings)
        .get(
            "/api/docker/nodes/{node}/unused",
            "The containers, images and volumes that nothing on a node uses.",
            unused,
        )
        .post("/api/docker/nodes/{node}/prune", "Removes one of those.", prune)
        .internal(
            Method::POST,
            "/api/docker/nodes/{node}/find",
            "Looks an image up, on a node or in its registry.",
            find,
        )
        .internal(
            Method::POST,
            "/api/docker/nodes/{node}/layers",
            "Counts the layers of an image that a node has already.",
            layers,
        )
        .internal(Method::PUT, "/api/docker/nodes/{node}/image", "Loads an image from an archive.", load)
        .with_state(docker)
}

#[derive(Deserialize, JsonSchema)]
struct NodesQuery {
    image: Option<String>,
}

impl<S: Send + Sync> FromRequestParts<S> for Addressee {
    type Rejection = Refusal;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Addressee, Refusal> {
        let node = Path::<String>::from_request_parts(parts, state).await.map_err(|error| usage(error.to_string()))?;
        let forwarded = parts.uri.query().unwrap_or_default().split('&').any(|pair| pair == "forwarded=true");
        Ok(Addressee { node: name(&node)?, forwarded })
    }
}

impl DescribeArgument for Addressee {}

async fn nodes(docker: Backend, Query(query): Query<NodesQuery>) -> Answered<Vec<Name>> {
    Ok(Json(docker.nodes(query.image).await?))
}

async fn findings(docker: Backend, at: Addressee) -> Answered<Vec<Finding>> {
    Ok(Json(docker.findings(at).await?))
}

async fn unused(docker: Backend, at: Addressee) -> Answered<Vec<Resource>> {
    Ok(Json(docker.unused(at).await?))
}

async fn prune(docker: Backend, at: Addressee, body: JsonBody<Resource>) -> Answered<()> {
    Ok(docker.prune(at, body.read()?).await.map(Json)?)
}

async fn find(
    docker: Backend,
    context: Extension<RequestContext>,
    at: Addressee,
    body: Bytes,
) -> Answered<Option<FoundImage>> {
    let wanted = read(body)?;
    let (FindImage::Node { name } | FindImage::Registry { name, .. }) = &wanted;
    check_image(name)?;
    if let FindImage::Registry { registry: Some(registry), .. } = &wanted
        && let Some(secret) = &registry.password.secret
    {
        crate::api::app_access::may_use(&context, secret.as_str())?;
    }
    Ok(Json(docker.find(at, wanted).await?))
}

async fn layers(docker: Backend, at: Addressee, body: Bytes) -> Answered<usize> {
    Ok(Json(docker.layers(at, read(body)?).await?))
}

async fn load(docker: Backend, at: Addressee, Query(image): Query<PushedImage>, body: Body) -> Answered<()> {
    check_image(&image.name)?;
    let archive = futures_util::stream::try_unfold(body.into_data_stream(), async |mut body| {
        let chunk = tokio::time::timeout(SILENCE_MAX, body.next()).await?;
        Ok(chunk.transpose().map_err(io::Error::other)?.map(|chunk| (chunk, body)))
    });
    Ok(docker.load(at, image, archive.boxed()).await.map(Json)?)
}

/// The name becomes part of a path in Docker's API.
fn check_image(name: &str) -> Result<(), Refusal> {
    ImageName::of(name).check().map_err(|why| usage(format!("`name` is not the name of an image: {why}")))
}
