//! Runs the watches of Consul's settings. Each is a client of this agent's own API, so it gets the answers that others get.

use crate::RegistryApi;
use crate::settings::{ConsulSettings, Files};
use crate::watch::{Handler, Watch};
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use regrow_agent::Ticker;
use regrow_agent::task::TaskSet;
use regrow_backoff::Backoff;
use regrow_client::connection::Client;
use regrow_model::spec::protocol::HttpRequest;
use serde_json::Value;
use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch::Receiver;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

const ANSWER_BYTES_MAX: usize = 64 << 20;
/// Least time between two queries of a watch.
const PAUSE: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(10);
/// A handler that hangs would end its watch.
const COMMAND_MAX: Duration = Duration::from_secs(3_600);

/// Starts and stops watches as their files change. A file that cannot be read keeps those that it had.
pub(crate) async fn run((registry, mut changes): (Arc<RegistryApi>, Receiver<Files>), mut ticker: Ticker) {
    let (mut tasks, mut wanted) = (TaskSet::new(), BTreeMap::new());
    let mut running: Vec<(Watch, AbortHandle)> = Vec::new();
    loop {
        if changes.has_changed().unwrap_or(false) {
            let files = changes.borrow_and_update().clone();
            wanted.retain(|file: &String, _: &mut Vec<Watch>| files.iter().any(|(listed, _)| listed == file));
            wanted.extend(ConsulSettings::of(&files).watches);
            let outdated = running.extract_if(.., |(watch, _)| !wanted.values().any(|all| all.contains(watch)));
            outdated.for_each(|(_, task)| task.abort());
            for (file, watches) in &wanted {
                for watch in watches {
                    if !running.iter().any(|(other, _)| other == watch) {
                        let name = format!("{file}: the watch of {}", watch.path.trim_end_matches(['?', '&']));
                        running.push((watch.clone(), tasks.spawn(follow(name, watch.clone(), registry.clone()))));
                    }
                }
            }
        }
        tokio::select! {
            _ = ticker.tick() => {}
            never = tasks.propagate_panics() => match never {},
        }
    }
}

/// As in Consul, a handler that fails is not repeated before the next change.
async fn follow(name: String, watch: Watch, registry: Arc<RegistryApi>) {
    let (mut index, mut last, mut failures) = (0, None, 0);
    loop {
        sleep(Backoff::new(PAUSE, RETRY_MAX).after(failures + 1)).await;
        match ask(&registry, &watch, index).await {
            Ok((newer, answer)) => {
                if let Some(input) = watch.input(last.as_ref(), &answer)
                    && let Err(why) = handle(&watch.handler, newer, format!("{input}\n")).await
                {
                    tracing::warn!("--services: {name}: its handler has failed: {why}");
                }
                (index, last, failures) = (newer, Some(answer), 0);
            }
            Err(why) => {
                if failures == 0 {
                    tracing::warn!("--services: {name}: its query has failed, and is retried: {why}");
                }
                failures += 1;
            }
        }
    }
}

/// A blocking query. Returns the index and the answer.
async fn ask(registry: &RegistryApi, watch: &Watch, index: u64) -> Result<(u64, Value), String> {
    let client =
        Client::find(None, &registry.agent.data, &Default::default()).map_err(|failure| failure.to_string())?;
    let request = Request::get(format!("{}&index={index}", watch.path)).header("host", "localhost");
    let request = request.header("x-consul-token", watch.token.as_deref().unwrap_or_default());
    let request = request.body(Body::empty()).map_err(|error| error.to_string())?;
    let (head, body) = client.pass_on(request).await.map_err(|failure| failure.to_string())?.into_parts();
    let body = to_bytes(Body::new(body), ANSWER_BYTES_MAX).await.map_err(|error| error.to_string())?;
    match (head.status, head.headers.get("x-consul-index").and_then(|it| it.to_str().ok()?.parse().ok())) {
        (StatusCode::OK, Some(index)) => Ok((index, serde_json::from_slice(&body).map_err(|error| error.to_string())?)),
        (StatusCode::NOT_FOUND, Some(index)) => Ok((index, Value::Null)),
        (status, _) => Err(format!("{status}: {}", String::from_utf8_lossy(&body))),
    }
}

async fn handle(handler: &Handler, index: u64, input: String) -> Result<(), String> {
    match handler {
        Handler::Command(words) => {
            let late = |_| format!("it was killed after {} s", COMMAND_MAX.as_secs());
            // In a task of its own, so that it runs to its end when its watch is removed.
            let command = tokio::spawn(timeout(COMMAND_MAX, run_command(words.clone(), index, input)));
            command.await.map_err(|error| error.to_string())?.map_err(late)?
        }
        Handler::Http(request, limit) => {
            let mut request = HttpRequest { body: input, ..request.clone() };
            if !request.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
                request.headers.push(("content-type".to_owned(), "application/json".to_owned()));
            }
            request.headers.push(("x-consul-index".to_owned(), index.to_string()));
            match regrow_node::look_request(&request, *limit).await? {
                (200..300, _) => Ok(()),
                (code, _) => Err(format!("status {code}")),
            }
        }
    }
}

/// Its output is dropped, because it can quote the values of keys. A server that it starts goes on running.
async fn run_command(words: Vec<String>, index: u64, input: String) -> Result<(), String> {
    let mut command = tokio::process::Command::from(regrow_node::program::command(&words[0]));
    command.args(&words[1..]).env("CONSUL_INDEX", index.to_string()).kill_on_drop(true);
    let cannot = |error| format!("cannot run {}: {}", words[0], regrow_sys::error::reason(&error));
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map_err(cannot)?;
    if let Some(mut stdin) = child.stdin.take() {
        // It need not read its input.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    let status = child.wait().await.map_err(cannot)?;
    if status.success() { Ok(()) } else { Err(status.to_string()) }
}
