//! The agent over HTTP: what the command line uses.

use super::app_access::{self, AppObjects, may_read, may_use};
use crate::Agent;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::http::StatusCode;
use axum::response::Response;
use axum::{Extension, Json};
use regrow_api::access::{Caller, RequestContext};
use regrow_api::answer::OutputOf;
use regrow_api::mount::{Api, Permission, Query, RequestLine, lines, name, usage, via_worker};
use regrow_api::openapi::LINES;
use regrow_api::openapi::{JsonBody, Route, Shape};
use regrow_api::wire::{
    Applied, Bundle, EventsQuery, LogsQuery, Move, NodeOrder, Pause, Refusal, Replace, Replicate, Scale, UsageQuery,
};
use regrow_control::access::{Access, Asked};
use regrow_control::apply::{Replication, SizeLimit};
use regrow_control::explain::Explanation;
use regrow_control::reconcile::{Command, Restart};
use regrow_control::status::hosts::ClusterHosts;
use regrow_control::status::{Drained, ServiceStatus, Status};
use regrow_model::desired::{NodeGoal, StoreMember};
use regrow_model::event::Event;
use regrow_model::{CauseId, InstanceId, Kind, Ref};
use regrow_plan::Resolved;
use regrow_scheduler::{canary, secret};
use schemars::{Schema, SchemaGenerator, json_schema};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Semaphore;

type Answered<T> = Result<Json<T>, Refusal>;
/// The response to a change, with its cause for the audit log.
pub(crate) type Changed = Result<(Extension<CauseId>, Json<Applied>), Refusal>;

const PERMISSIONS: &[Permission] = &[
    ("/api/health", |_| Asked::Health),
    ("/api/status", |_| Asked::viewer_or(&Asked::Overview(Kind::Cluster))),
    ("/api/services", |_| Asked::SomeOverview(Kind::Service)),
    ("/api/hosts", |_| Asked::Objects(Access::Read, Kind::Node)),
    ("/api/usage", |_| Asked::viewer_or(&Asked::Overview(Kind::Cluster))),
    // A preview changes nothing.
    ("/api/plan", |_| Asked::Objects(Access::Read, Kind::Cluster)),
    ("/api/apply", |request| Asked::Objects(request.access(), Kind::Cluster)),
    ("/api/pause", |request| Asked::Objects(request.access(), Kind::Cluster)),
    ("/api/resume", |request| Asked::Objects(request.access(), Kind::Cluster)),
    ("/api/halt", |request| Asked::Objects(request.access(), Kind::Cluster)),
    ("/api/store/members/*", |_| Asked::Maintenance("change the members of the store")),
    ("/api/store/members/plan", |_| Asked::Store),
    ("/api/groups/*", |request| match request.access() {
        Access::Read if request.path.ends_with("/logs") => Asked::viewer_or(&Asked::Objects(Access::Read, Kind::Group)),
        access => Asked::Objects(access, Kind::Group),
    }),
    ("/api/nodes/*", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/instances/*", |request| match request.access() {
        Access::Read if request.path.ends_with("/logs") => {
            Asked::viewer_or(&Asked::Objects(Access::Read, Kind::Instance))
        }
        access => Asked::Objects(access, Kind::Instance),
    }),
    ("/api/templates/*", |request| Asked::Objects(request.access(), Kind::Template)),
    ("/api/explain/*", explained),
    ("/api/events", |request| one_object(filtered(request).unwrap_or(Kind::Cluster))),
];

/// By the kind in `/api/explain/{kind}/{name}`. One that is not written plainly, as `%67roup`, is for administrators: the
/// handler would decode it.
fn explained(request: RequestLine<'_>) -> Asked<'static> {
    let word = request.path.strip_prefix("/api/explain/").and_then(|rest| rest.split('/').next());
    match word.and_then(kind) {
        Some(kind) => one_object(kind),
        None => Asked::Maintenance("explain an object of an unknown kind"),
    }
}

/// The viewers of an app read its objects.
fn one_object(kind: Kind) -> Asked<'static> {
    match kind {
        Kind::Deploy => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Deploy)),
        Kind::Group => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Group)),
        Kind::Instance => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Instance)),
        Kind::Job => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Job)),
        Kind::Schedule => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Schedule)),
        Kind::Route => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Route)),
        Kind::Service => Asked::viewer_or(&Asked::SomeObjects(Access::Read, Kind::Service)),
        other => Asked::SomeObjects(Access::Read, other),
    }
}

/// The kind in `?object=kind/name`: events of one object take no more than the permission to read that object.
fn filtered(request: RequestLine<'_>) -> Option<Kind> {
    let object = request.query.split('&').find_map(|pair| pair.strip_prefix("object="))?;
    let (word, _) = object.split_once('/').or_else(|| object.split_once("%2F")).or_else(|| object.split_once("%2f"))?;
    kind(word)
}

fn kind(word: &str) -> Option<Kind> {
    Kind::ALL.into_iter().find(|kind| kind.as_str() == word)
}

/// The API of an agent.
pub fn api(agent: Agent) -> Api {
    Api::new("/api", PERMISSIONS)
        .with(
            Route::get("/api/health", "`ok`. With `node`, only if this is that node.", health)
                .query(Shape::Fields(&["node"]))
                .without_credentials(),
        )
        .get("/api/status", "The state of the cluster, as `regrow status --json` prints it.", status)
        .get("/api/services", "The services that the caller may see, with their endpoints.", services)
        .get("/api/hosts", "The nodes and machines, for an inventory.", hosts)
        .get("/api/usage", "The CPU, memory and disk that nodes and instances use.", usage_of_nodes)
        .get("/api/plan", "The actions that the agent would take now.", plan)
        .post("/api/plan", "The changes that applying a spec would make.", preview)
        .post("/api/apply", "Applies the cluster's spec.", apply_bundle)
        .post("/api/groups/{name}/scale", "Sets the size of a group.", scale)
        .post("/api/groups/{name}/replace", "Replaces all instances of a group, step by step.", replace)
        .post("/api/groups/{name}/restart", "Restarts the instances of a group, one after the other.", restart_group)
        .with(decide(
            "/api/groups/{name}/promote",
            "Ends a group's canary early, and rolls the new version out.",
            canary::Request::Promote,
        ))
        .with(decide("/api/groups/{name}/abort", "Stops a group's canary.", canary::Request::Abort))
        .with(Route::get("/api/groups/{name}/logs", "The output of all instances of a group.", group_logs).answers(
            StatusCode::OK,
            LINES,
            Shape::Of(output_line),
        ))
        .post("/api/instances/{id}/restart", "Restarts an instance.", restart_instance)
        .post("/api/instances/{id}/move", "Moves an instance without data to another node.", move_instance)
        .with(Route::get("/api/instances/{id}/logs", "The output of an instance.", logs).answers(
            StatusCode::OK,
            LINES,
            Shape::Of(output_line),
        ))
        .get("/api/nodes/{name}/drain", "The effect of draining a node on each of its instances.", drained)
        .post("/api/nodes/{name}/drain", "Moves the instances off a node, and schedules no new ones there.", drain)
        .post("/api/nodes/{name}/leave", "Drains a node, and takes it out of the cluster.", leave)
        .post("/api/nodes/{name}/stop", "Drains a node, and ends its agent.", stop)
        .post("/api/nodes/{name}/ready", "Lets a drained node take instances again.", ready)
        .post("/api/nodes/{name}/tags", "Sets the tags of a worker. `null` removes a tag.", tag)
        .post("/api/store/members", "Replicates the store on several nodes.", replicate)
        .post("/api/store/members/plan", "The members that such a request would start.", plan_members)
        .post("/api/store/members/{node}/replace", "Replaces the store's member on a node.", replace_member)
        .post("/api/pause", "Holds planned changes back.", pause)
        .post("/api/resume", "Lets planned changes go on.", resume)
        .post("/api/halt", "Stops all instances and all agents of the cluster, as `regrow down` does.", halt)
        .get("/api/explain/{kind}/{name}", "Why an object is as it is.", explain)
        .get("/api/templates/{name}", "A template as this node renders it.", template)
        .with(
            Route::get("/api/events", "The latest events, and with `follow` all further ones.", events)
                .answers_lines::<Event>(),
        )
        .with_state(agent)
}

async fn health(
    State(agent): State<Agent>,
    Query(query): Query<BTreeMap<String, String>>,
) -> Result<&'static str, Refusal> {
    match query.get("node") {
        Some(node) if node != agent.node.as_str() => Err(usage("this is another node".to_owned())),
        _ => Ok("ok\n"),
    }
}

async fn status(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    headers: HeaderMap,
) -> Answered<Status> {
    let apps = context.caller().apps();
    let status = if apps.is_empty() {
        as_seen_by(agent.status().await?, context.caller())
    } else {
        app_access::status_of(&agent, apps).await?
    };
    // Commands such as `down` take this for the node on which they run.
    Ok(Json(Status { node: via_worker(&headers).or(status.node), ..status }))
}

async fn services(State(agent): State<Agent>, context: Extension<RequestContext>) -> Answered<Vec<ServiceStatus>> {
    Ok(Json(as_seen_by(agent.status().await?, context.caller()).services))
}

/// The part of a status that a caller may see.
pub fn as_seen_by(mut status: Status, caller: &Caller) -> Status {
    if caller.may(&Asked::Overview(Kind::Cluster)).is_err() {
        return status.of_services(|name| caller.reads(Kind::Service, name.as_str()));
    }
    if caller.may(&Asked::Objects(Access::Read, Kind::Cluster)).is_err() {
        status.hide_reasons();
    }
    status
}

async fn hosts(State(agent): State<Agent>) -> Answered<ClusterHosts> {
    Ok(Json(agent.hosts().await?))
}

async fn usage_of_nodes(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    Query(query): Query<UsageQuery>,
) -> Answered<regrow_control::status::usage::Usage> {
    let mut usage = agent.usage(query).await?;
    if !context.caller().apps().is_empty() {
        let own = AppObjects::of(&agent, context.caller()).await?;
        for node in &mut usage.nodes {
            node.instances.retain(|instance| own.contains(&Ref::new(Kind::Group, &instance.id.group)));
        }
    }
    Ok(Json(usage))
}

async fn plan(State(agent): State<Agent>) -> Answered<Applied> {
    Ok(Json(Applied::planned(Vec::new(), agent.plan().await?)))
}

async fn preview(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    body: JsonBody<Bundle>,
) -> Answered<Applied> {
    let limit = if context.caller().may_apply() { SizeLimit::FULL } else { SizeLimit::READER };
    // A small spec can expand to tens of megabytes. `apply` does not wait here.
    static TURN: Semaphore = Semaphore::const_new(1);
    let turn = TURN.acquire().await;
    // In a task of its own, so that a caller who leaves does not free the turn while the work goes on.
    let planned = tokio::spawn(async move {
        let _turn = turn;
        Ok::<_, Refusal>(agent.preview(resolve(body, limit).await?).await?)
    });
    let (differences, plan) = planned.await.map_err(|error| usage(format!("cannot plan: {error}")))??;
    Ok(Json(Applied::planned(differences, plan)))
}

async fn apply_bundle(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    body: JsonBody<Bundle>,
) -> Changed {
    let resolved = resolve(body, SizeLimit::FULL).await?;
    may_apply(&context, &agent, &resolved).await?;
    for check in agent.spec_checks.get().into_iter().flatten() {
        check(&resolved.spec).await?;
    }
    command(&agent, Command::Apply(Box::new(resolved))).await
}

async fn scale(State(agent): State<Agent>, Path(group): Path<String>, body: JsonBody<Scale>) -> Changed {
    let Scale { size } = body.read()?;
    command(&agent, Command::Scale(name(&group)?, size)).await
}

async fn replace(State(agent): State<Agent>, Path(group): Path<String>, body: JsonBody<Replace>) -> Changed {
    let Replace { pull } = body.read_or_default()?;
    command(&agent, Command::Replace { group: name(&group)?, pull, pinned: None }).await
}

async fn restart_group(State(agent): State<Agent>, Path(group): Path<String>) -> Changed {
    command(&agent, Command::Restart(Restart::Group(name(&group)?))).await
}

fn decide(path: &str, summary: &'static str, request: canary::Request) -> Route<Agent> {
    Route::post(
        path,
        summary,
        async move |State(agent): State<Agent>, context: Extension<RequestContext>, Path(group): Path<String>| {
            command(&agent, by(&context, Command::Canary(name(&group)?, request))).await
        },
    )
}

async fn restart_instance(State(agent): State<Agent>, Path(id): Path<String>) -> Changed {
    command(&agent, Command::Restart(Restart::Instance(instance(&id)?))).await
}

async fn move_instance(State(agent): State<Agent>, Path(id): Path<String>, body: JsonBody<Move>) -> Changed {
    let Move { node } = body.read()?;
    command(&agent, Command::Move { instance: instance(&id)?, node }).await
}

async fn drained(State(agent): State<Agent>, Path(node): Path<String>) -> Answered<Vec<Drained>> {
    Ok(Json(agent.drained(name(&node)?).await?))
}

async fn drain(state: State<Agent>, node: Path<String>, body: JsonBody<NodeOrder>) -> Changed {
    node_goal(state, node, Some(NodeGoal::Drain), body).await
}

async fn leave(state: State<Agent>, node: Path<String>, body: JsonBody<NodeOrder>) -> Changed {
    node_goal(state, node, Some(NodeGoal::Leave), body).await
}

async fn stop(state: State<Agent>, node: Path<String>, body: JsonBody<NodeOrder>) -> Changed {
    node_goal(state, node, Some(NodeGoal::Stop), body).await
}

async fn ready(state: State<Agent>, node: Path<String>, body: JsonBody<NodeOrder>) -> Changed {
    node_goal(state, node, None, body).await
}

async fn tag(
    State(agent): State<Agent>,
    Path(node): Path<String>,
    body: JsonBody<BTreeMap<String, Option<String>>>,
) -> Changed {
    command(&agent, Command::Tag(name(&node)?, body.read()?)).await
}

async fn node_goal(
    State(agent): State<Agent>,
    Path(node): Path<String>,
    goal: Option<NodeGoal>,
    body: JsonBody<NodeOrder>,
) -> Changed {
    let NodeOrder { why } = body.read()?;
    command(&agent, Command::NodeGoal { node: name(&node)?, goal, why }).await
}

async fn replicate(State(agent): State<Agent>, body: JsonBody<Replicate>) -> Changed {
    let wanted: Replicate = body.read()?;
    command(&agent, Command::Replicate((wanted.members > 0).then(|| replication(wanted)))).await
}

async fn plan_members(State(agent): State<Agent>, body: JsonBody<Replicate>) -> Answered<Vec<StoreMember>> {
    Ok(Json(agent.store_members(replication(body.read()?)).await?))
}

async fn replace_member(State(agent): State<Agent>, Path(node): Path<String>) -> Changed {
    let node = name(&node)?;
    let why = format!("the store's member on {node} is to be replaced");
    let record = agent.inspect(move |it| regrow_scheduler::store::retire(it.view(), &node)).await?;
    let record = record.map_err(|why| regrow_api::AgentError::Refused(format!("the member is not replaced: {why}")))?;
    command(&agent, Command::StoreMembers { record: Some(Box::new(record)), why }).await
}

fn replication(wanted: Replicate) -> Replication {
    let Replicate { members, nodes, without, client_port, peer_port } = wanted;
    Replication { size: members, nodes, without, client_port, peer_port }
}

async fn pause(State(agent): State<Agent>, body: JsonBody<Pause>) -> Changed {
    let Pause { why, seconds } = body.read()?;
    command(&agent, Command::Pause { why, length: seconds.map(Duration::from_secs) }).await
}

async fn resume(State(agent): State<Agent>) -> Changed {
    command(&agent, Command::Resume).await
}

async fn halt(State(agent): State<Agent>) -> Changed {
    command(&agent, Command::Halt).await
}

async fn explain(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    Path((kind, object)): Path<(String, String)>,
) -> Answered<Explanation> {
    let object: Ref = format!("{kind}/{object}").parse().map_err(|error| usage(format!("{error}")))?;
    let own = may_read(&agent, &context, &object).await?;
    let mut explanation = agent.explain(object).await?;
    hide_other_objects(&mut explanation, context.caller(), &own);
    Ok(Json(explanation))
}

/// Leaves out the events of objects that the caller may not read: they quote the output of programs.
pub fn hide_other_objects(explanation: &mut Explanation, caller: &Caller, own: &AppObjects) {
    if caller.may(&Asked::Objects(Access::Read, Kind::Cluster)).is_err() {
        explanation
            .chain
            .retain(|step| own.contains(&step.object) || caller.reads(step.object.kind, step.object.name.as_str()));
    }
}

async fn template(
    State(agent): State<Agent>,
    Path(template): Path<String>,
) -> Answered<regrow_api::wire::RenderedTemplate> {
    Ok(Json(agent.template(name(&template)?).await?))
}

async fn events(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    Query(query): Query<EventsQuery>,
) -> Result<Response, Refusal> {
    if context.caller().may(&Asked::Objects(Access::Read, Kind::Cluster)).is_err() {
        let object: Ref = query.object.as_deref().unwrap_or("").parse().map_err(|error| usage(format!("{error}")))?;
        may_read(&agent, &context, &object).await?;
    }
    Ok(lines(agent.events(query).await?))
}

async fn logs(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    Path(id): Path<String>,
    Query(query): Query<LogsQuery>,
) -> Result<Response, Refusal> {
    let id = instance(&id)?;
    may_read(&agent, &context, &Ref::instance(&id)).await?;
    Ok(lines(agent.logs(OutputOf::Instance(id), query).await?))
}

async fn group_logs(
    State(agent): State<Agent>,
    context: Extension<RequestContext>,
    Path(group): Path<String>,
    Query(query): Query<LogsQuery>,
) -> Result<Response, Refusal> {
    let group = name(&group)?;
    may_read(&agent, &context, &Ref::new(Kind::Group, &group)).await?;
    Ok(lines(agent.logs(OutputOf::Group(group), query).await?))
}

fn output_line(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "properties": {
            "ts": {"type": "string", "description": "When it was written, by RFC 3339."},
            "stream": {"enum": ["stdout", "stderr", "regrow"], "description": "`regrow` is for the agent's own remarks."},
            "line": {"type": "string", "description": "Its text."},
            "instance": {"type": "string", "description": "In the output of a group, the instance that wrote it."},
        },
    })
}

/// A command whose events name the caller.
pub fn by(context: &RequestContext, command: Command) -> Command {
    Command::By(context.caller().name().to_string(), Box::new(command))
}

/// Carries out a command, and answers with what it changed.
pub async fn command(agent: &Agent, command: Command) -> Changed {
    let answer = agent.command(command).await?;
    let applied = Applied {
        differences: answer.differences,
        actions: Vec::new(),
        held: Vec::new(),
        revision: answer.revision,
        cause: Some(answer.cause.clone()),
        warnings: answer.warnings,
    };
    Ok((Extension(answer.cause), Json(applied)))
}

/// On a thread of its own, because a large spec takes long.
async fn resolve(body: JsonBody<Bundle>, limit: SizeLimit) -> Result<Resolved, Refusal> {
    let resolved = tokio::task::spawn_blocking(move || {
        let bundle: Bundle = body.read()?;
        bundle.resolve_within(limit).map_err(|errors| usage(errors.render(&bundle.files, false)))
    });
    resolved.await.map_err(|error| usage(format!("cannot read the spec: {error}")))?
}

pub(super) fn instance(text: &str) -> Result<InstanceId, Refusal> {
    let wrong = || usage(format!("`{text}` is not an instance: write it as {}-0", Kind::Group.as_str()));
    text.parse().map_err(|_| wrong())
}

/// Refuses a spec that adds or changes an object with a secret to which the caller has no right.
pub(crate) async fn may_apply(context: &RequestContext, agent: &Agent, resolved: &Resolved) -> Result<(), Refusal> {
    let mut foreign = secret::rights_needed(resolved);
    foreign.retain(|(_, secret)| context.caller().may(&Asked::Secret(secret)).is_err());
    if foreign.is_empty() {
        return Ok(());
    }
    let (differences, _) = agent.preview(resolved.clone()).await?;
    let mut changed = foreign.iter().filter(|(object, _)| differences.iter().any(|it| it.object == *object));
    changed.try_for_each(|(_, secret)| may_use(context, secret))
}
