//! Follows a search of the archive on all nodes.

use super::{POLL_EVERY, TAIL};
use regrow_api::access::Caller;
use regrow_api::wire::Refusal;
use regrow_client::exit::plain;
use regrow_logs::api::search_as;
use regrow_logs::tasks::LogArchive;
use regrow_logs::wire::{SearchRequest, SearchResponse};
use regrow_logs::{Hit, Stream};
use regrow_model::Time;
use regrow_text::without_colours;
use serde::Deserialize;
use std::collections::BTreeMap;
use tokio::sync::mpsc::Sender;

/// Of one look after the first. It is what a page takes in that time.
const NEW_LINES_MAX: usize = 500;

/// A line of the proxy's access log.
#[derive(Deserialize)]
struct LoggedRequest {
    status: i32,
    method: String,
    host: String,
    path: String,
    ms: i64,
    client: String,
    server: String,
}

pub(super) async fn of_output(
    logs: &LogArchive,
    caller: &Caller,
    request: SearchRequest,
    sender: &Sender<String>,
) -> Result<(), Refusal> {
    follow(request, |request| search_as(logs, caller, request), output_line, sender).await
}

pub(super) async fn of_requests(
    logs: &LogArchive,
    request: SearchRequest,
    sender: &Sender<String>,
) -> Result<(), Refusal> {
    follow(request, |request| async { Ok(logs.search(request).await?) }, request_line, sender).await
}

/// Sends the newest matches, the oldest of them first, and then each new one.
async fn follow<F: Future<Output = Result<SearchResponse, Refusal>>>(
    mut request: SearchRequest,
    search: impl Fn(SearchRequest) -> F,
    as_text: fn(&Hit) -> String,
    sender: &Sender<String>,
) -> Result<(), Refusal> {
    request.limit = Some(TAIL);
    let mut reported = BTreeMap::new();
    loop {
        let response = search(request.clone()).await?;
        let mut lines = Vec::new();
        if response.found.has_more {
            lines.push("regrow: older matches are left out here".to_owned());
        }
        for (hit, _) in response.found.passages(&response.context).iter().rev().flatten() {
            lines.push(plain(&format!("{} {}", Time(hit.time).utc(), as_text(hit))));
        }
        let newly_missing = response.missing.iter().filter(|(node, _)| !reported.contains_key(*node));
        lines.extend(newly_missing.map(|(node, why)| format!("regrow: the lines of {node} are missing: {why}")));
        for line in lines {
            let _ = sender.send(line).await;
        }
        request.limit = Some(NEW_LINES_MAX);
        reported = response.missing;
        request.after.extend(response.positions);
        tokio::time::sleep(POLL_EVERY).await;
    }
}

fn output_line(hit: &Hit) -> String {
    let mark = if hit.stream == Stream::Regrow { "regrow: " } else { "" };
    format!("{} | {mark}{}", hit.source.name(), without_colours(&hit.line))
}

/// The connection of a TCP route has other fields, and stays as it is.
fn request_line(hit: &Hit) -> String {
    match serde_json::from_str(&hit.line) {
        Ok(LoggedRequest { status, method, host, path, ms, client, server }) => {
            format!("{status} {method} {host}{path}  {ms} ms, from {client}, to {server}")
        }
        Err(_) => hit.line.clone(),
    }
}
