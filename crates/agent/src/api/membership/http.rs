//! Members over HTTP: what the command line uses.

use super::{MemberList, MembershipError, QueryAnswer};
use crate::gossip::GossipHandle;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::any;
use regrow_api::mount::{Api, Permission, Query, lines, usage};
use regrow_api::openapi::LINES;
use regrow_api::openapi::{JsonBody, Route, Shape};
use regrow_api::wire::members::{
    ClusterQuery, ForceLeave, JoinRequest, JoinResponse, KeysRequest, KeysResponse, MemberLine, QueryLine, Rtt,
    TagsChange, UserEvent,
};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::{Access, Asked};
use regrow_gossip::wire::{Filter, Key};
use regrow_gossip::{CommandError, Input, KeyOp, Member, QueryRequest};
use regrow_model::Kind;
use schemars::JsonSchema;
use serde::Deserialize;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc};

type Shared = GossipHandle;
type Answered<T> = Result<Json<T>, Refusal>;
type Nothing = serde_json::Map<String, serde_json::Value>;

/// Lines that wait for a slow client.
const LINES_WAITING: usize = 256;

const PERMISSIONS: &[Permission] = &[
    ("/api/members", |request| match request.access() {
        Access::Read => Asked::Overview(Kind::Node),
        Access::Write => Asked::Objects(Access::Write, Kind::Node),
    }),
    ("/api/join", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/leave", |_| Asked::Members("let this agent leave")),
    ("/api/gossip/event", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/gossip/query", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/gossip/tags", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/gossip/rtt", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/gossip/monitor", |request| Asked::Objects(request.access(), Kind::Node)),
    ("/api/gossip/force-leave", |_| Asked::Members("force members to leave")),
    ("/api/gossip/keys", |_| Asked::Members("read or change the keys of gossip")),
];

/// The API of a membership. `None`: gossip is off, and each response says so.
pub fn api(membership: Option<Shared>) -> Api {
    let Some(membership) = membership else { return without_gossip() };
    Api::new("/api", PERMISSIONS)
        .get("/api/members", "The members of the gossip pool.", members)
        .post("/api/join", "Joins the gossip pool through other members.", join)
        .post("/api/leave", "Takes this agent out of the gossip pool.", leave)
        .post("/api/gossip/event", "Sends a user event to all members.", fire)
        .with(
            Route::post("/api/gossip/query", "Sends a query to the members, and streams their responses.", ask)
                .answers_lines::<QueryLine>(),
        )
        .post("/api/gossip/tags", "Changes this agent's tags.", retag)
        .post("/api/gossip/force-leave", "Marks a failed member as one that has left.", force_leave)
        .post("/api/gossip/keys", "Lists, installs, uses or removes a gossip key on all members.", rekey)
        .get("/api/gossip/rtt", "The estimated round-trip time between two members.", rtt)
        .with(Route::get("/api/gossip/monitor", "Follows this agent's log, as lines of text.", monitor).answers(
            StatusCode::OK,
            LINES,
            Shape::Binary,
        ))
        .tagged("gossip")
        .with_state(membership)
}

fn without_gossip() -> Api {
    let off = async || Refusal { kind: RefusalKind::Unavailable, error: "gossip is off (--gossip off)".to_owned() };
    PERMISSIONS.iter().fold(Api::new("/api", PERMISSIONS), |api, (path, _)| api.route(path, any(off)))
}

/// A member as a line of a list.
pub fn line(member: Member) -> MemberLine {
    MemberLine {
        name: member.name,
        address: member.address.to_string(),
        status: if member.suspect { "suspect" } else { member.status.as_str() }.to_owned(),
        tags: member.tags,
        incarnation: member.incarnation,
        quarantined: member.quarantined_until.is_some(),
    }
}

#[derive(Deserialize, Default, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct MembersQuery {
    status: Option<String>,
    name: Option<String>,
}

async fn members(State(shared): State<Shared>, Query(query): Query<MembersQuery>) -> Answered<Vec<MemberLine>> {
    let all = shared.member_list().await?.members.into_iter().map(line);
    let wanted = all.filter(|member| {
        query.status.as_ref().is_none_or(|status| member.status == *status)
            && query.name.as_ref().is_none_or(|name| member.name == *name)
    });
    Ok(Json(wanted.collect()))
}

async fn join(State(shared): State<Shared>, body: JsonBody<JoinRequest>) -> Answered<JoinResponse> {
    let JoinRequest { addresses, replay } = body.read()?;
    let result = shared.join(addresses, !replay).await?;
    if result.joined.is_empty() {
        let why = result.failed.iter().map(|(address, why)| format!("\n  {address}: {why}")).collect::<String>();
        let error = format!("cannot join by any of the addresses:{why}");
        return Err(Refusal { kind: RefusalKind::Unavailable, error });
    }
    Ok(Json(JoinResponse { joined: result.joined, failed: result.failed.into_iter().collect() }))
}

async fn leave(State(shared): State<Shared>) -> Answered<Nothing> {
    shared.leave().await?;
    Ok(Json(Nothing::new()))
}

async fn fire(State(shared): State<Shared>, body: JsonBody<UserEvent>) -> Answered<Nothing> {
    let UserEvent { name, payload, coalesce } = body.read()?;
    shared.command(Input::UserEvent { name, payload: payload.into_bytes(), coalesce }).await?;
    Ok(Json(Nothing::new()))
}

async fn ask(State(shared): State<Shared>, body: JsonBody<ClusterQuery>) -> Result<Response, Refusal> {
    let ask: ClusterQuery = body.read()?;
    let nodes = (!ask.nodes.is_empty()).then_some(Filter::Nodes(ask.nodes));
    let tags = ask.tags.into_iter().map(|(tag, expr)| Filter::Tag { tag, expr });
    let request = QueryRequest {
        token: 0,
        name: ask.name,
        payload: ask.payload.into_bytes(),
        filters: nodes.into_iter().chain(tags).collect(),
        ack: ask.ack,
        relay_factor: ask.relay_factor,
        timeout: ask.timeout_ms.map(Duration::from_millis),
    };
    let mut answers = shared.query(request).await?;
    let (sender, told) = mpsc::channel(LINES_WAITING);
    tokio::spawn(async move {
        while let Some(answer) = answers.recv().await {
            let told = match answer {
                QueryAnswer::Ack { from } => QueryLine::Ack { from },
                QueryAnswer::Reply { from, payload } => {
                    QueryLine::Reply { from, payload: String::from_utf8_lossy(&payload).into_owned() }
                }
            };
            let line = serde_json::to_string(&told).expect("text always serialises");
            if sender.send(line).await.is_err() {
                return;
            }
        }
    });
    Ok(lines(told))
}

async fn retag(State(shared): State<Shared>, body: JsonBody<TagsChange>) -> Answered<Nothing> {
    let TagsChange { set, delete } = body.read()?;
    let mut tags = own_tags(&shared.member_list().await?);
    tags.retain(|name, _| !delete.contains(name));
    tags.extend(set);
    shared.command(Input::SetTags(tags)).await?;
    Ok(Json(Nothing::new()))
}

/// The present tags of this agent.
pub fn own_tags(list: &MemberList) -> regrow_gossip::wire::Tags {
    list.members.iter().find(|member| member.name == list.name).map(|me| me.tags.clone()).unwrap_or_default()
}

async fn force_leave(State(shared): State<Shared>, body: JsonBody<ForceLeave>) -> Answered<Nothing> {
    let ForceLeave { name, prune } = body.read()?;
    shared.command(Input::ForceLeave { name, prune }).await?;
    Ok(Json(Nothing::new()))
}

async fn rekey(State(shared): State<Shared>, body: JsonBody<KeysRequest>) -> Answered<KeysResponse> {
    let KeysRequest { op, key } = body.read()?;
    let parse = |key: &str| Key::from_base64(key).map_err(|error| usage(format!("not a gossip key: {error}")));
    let op = match op.as_str() {
        "list" => KeyOp::List,
        "install" => KeyOp::Install(parse(&key)?),
        "use" => KeyOp::Use(parse(&key)?),
        "remove" => KeyOp::Remove(parse(&key)?),
        other => return Err(usage(format!("`{other}` is not install, use, remove or list"))),
    };
    let report = shared.keys(op, 0).await?;
    Ok(Json(KeysResponse {
        nodes: report.nodes,
        answers: report.answers,
        errors: report.errors,
        messages: report.messages,
        keys: report.keys,
        primary: report.primary,
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct RttQuery {
    from: Option<String>,
    to: String,
}

async fn rtt(State(shared): State<Shared>, Query(query): Query<RttQuery>) -> Answered<Rtt> {
    let from = match query.from {
        Some(from) => from,
        None => shared.member_list().await?.name,
    };
    let mut coordinates = Vec::new();
    for name in [&from, &query.to] {
        let unknown =
            || Refusal { kind: RefusalKind::NotFound, error: format!("no coordinate of a member `{name}` is known") };
        coordinates.push(shared.coordinate(name.clone()).await?.ok_or_else(unknown)?);
    }
    let seconds = coordinates[0].distance(&coordinates[1]).as_secs_f64();
    Ok(Json(Rtt { from, to: query.to, seconds }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct MonitorQuery {
    level: Option<String>,
}

async fn monitor(State(shared): State<Shared>, Query(query): Query<MonitorQuery>) -> Result<Response, Refusal> {
    let level = match query.level.as_deref() {
        None => tracing::Level::INFO,
        Some(text) => text.parse().map_err(|_| usage(format!("`{text}` is not error, warn, info, debug or trace")))?,
    };
    let mut log = shared.log();
    let (sender, told) = mpsc::channel(LINES_WAITING);
    tokio::spawn(async move {
        loop {
            let line = tokio::select! {
                line = log.recv() => line,
                () = sender.closed() => return,
            };
            let text = match line {
                Ok(line) if line.0 <= level => line.1.trim_end().to_owned(),
                Ok(_) => continue,
                Err(broadcast::error::RecvError::Lagged(count)) => format!("[{count} lines left out]"),
                Err(broadcast::error::RecvError::Closed) => return,
            };
            if sender.send(text).await.is_err() {
                return;
            }
        }
    });
    Ok(lines(told))
}

impl From<MembershipError> for Refusal {
    fn from(error: MembershipError) -> Refusal {
        let kind = match &error {
            MembershipError::Refused(CommandError::UnknownMember(_)) => RefusalKind::NotFound,
            MembershipError::Refused(_) => RefusalKind::Refused,
            MembershipError::Unavailable(_) => RefusalKind::Unavailable,
        };
        Refusal { kind, error: error.to_string() }
    }
}
