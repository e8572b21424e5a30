//! Members, machines and statistics.

use std::time::Duration;

use axum::{
    Json,
    extract::State,
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use crate::api::{EtcdApi, Member};

/// `GET /v2/members`. Members cannot be changed.
pub(super) async fn members(State(api): State<EtcdApi>, method: Method) -> Response {
    if method != Method::GET && method != Method::HEAD {
        return no_change();
    }
    let members: Vec<Value> = api.identity.members().iter().map(member).collect();
    Json(json!({"members": members})).into_response()
}

/// `GET /v2/members/leader`, and members by id, which can be changed but not read in etcd either.
pub(super) async fn one(State(api): State<EtcdApi>, method: Method, path: axum::extract::Path<String>) -> Response {
    match (&method, path.as_str()) {
        (&Method::GET | &Method::HEAD, "leader") => Json(member(&api.identity.leader())).into_response(),
        (&Method::GET | &Method::HEAD, _) => {
            (StatusCode::NOT_FOUND, Json(json!({"message": "Not found"}))).into_response()
        }
        _ => no_change(),
    }
}

/// `GET /v2/machines`: client URLs of all members as a text.
pub(super) async fn machines(State(api): State<EtcdApi>) -> String {
    api.identity.members().into_iter().flat_map(|member| member.urls).collect::<Vec<_>>().join(", ")
}

/// `GET /v2/stats/self`.
pub(super) async fn stats_self(State(api): State<EtcdApi>) -> Json<Value> {
    let start = api.v2.start.to_string();
    let (own, leader) = (id(api.identity.member()), id(api.identity.leader().id()));
    let state = if own == leader { "StateLeader" } else { "StateFollower" };
    let leader = json!({"leader": leader, "uptime": go_duration(api.v2.clock.elapsed()), "startTime": start});
    Json(json!({
        "name": api.identity.name(),
        "id": own,
        "state": state,
        "startTime": start,
        "leaderInfo": leader,
        "recvAppendRequestCnt": 0,
        "sendAppendRequestCnt": 0,
    }))
}

/// `GET /v2/stats/leader`: nobody follows.
pub(super) async fn stats_leader(State(api): State<EtcdApi>) -> Json<Value> {
    Json(json!({"leader": id(api.identity.leader().id()), "followers": {}}))
}

/// `GET /v2/stats/store`.
pub(super) async fn stats_store(State(api): State<EtcdApi>) -> Json<Value> {
    Json(api.v2.statistics.json())
}

/// `/v2/auth/…`.
pub(super) async fn auth() -> Response {
    let message = "regrow: users and roles of etcd 2 are not offered";
    (StatusCode::NOT_IMPLEMENTED, Json(json!({"message": message}))).into_response()
}

fn member(member: &Member) -> Value {
    json!({"id": id(member.id()), "name": member.name, "peerURLs": member.urls, "clientURLs": member.urls})
}

fn id(id: u64) -> String {
    format!("{id:x}")
}

fn no_change() -> Response {
    let message = "regrow: members cannot be added, removed or changed by request";
    let allow = [(header::ALLOW, "GET")];
    (StatusCode::METHOD_NOT_ALLOWED, allow, Json(json!({"message": message}))).into_response()
}

/// A time as Go writes it: `1h2m3.4s`.
fn go_duration(time: Duration) -> String {
    let seconds = time.as_secs();
    let (hours, minutes) = (seconds / 3600, seconds / 60 % 60);
    let rest = format!("{}.{:09}", seconds % 60, time.subsec_nanos());
    let rest = rest.trim_end_matches('0').trim_end_matches('.');
    match (hours, minutes) {
        (0, 0) => format!("{rest}s"),
        (0, minutes) => format!("{minutes}m{rest}s"),
        (hours, minutes) => format!("{hours}h{minutes}m{rest}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As Go's `time.Duration` writes itself.
    #[test]
    fn times_are_written_as_in_go() {
        for (millis, expect) in
            [(0, "0s"), (1500, "1.5s"), (61_000, "1m1s"), (3_600_000, "1h0m0s"), (7_325_250, "2h2m5.25s")]
        {
            assert_eq!(go_duration(Duration::from_millis(millis)), expect);
        }
    }
}
