//! The output of instances and runs as lines of text.

mod search;

use crate::api::{LogSource, Pages};
use regrow_agent::Agent;
use regrow_agent::task::spawn;
use regrow_api::access::Caller;
use regrow_api::wire::{LogsQuery, Refusal};
use regrow_api::{AgentError, Lines, OutputOf};
use regrow_client::exit::plain;
use regrow_client::run_log;
use regrow_jobs::api::Jobs;
use regrow_jobs::wire::LogPiece;
use regrow_model::RunId;
use regrow_model::run::Line;
use regrow_text::without_colours;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::{self, Sender};

/// Lines of an instance from before the page was opened.
const TAIL: usize = 200;
const LINES_WAITING: usize = 256;
/// Time between two looks at a run: a page is not updated more often.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Follows it until the receiver is dropped.
pub(super) fn follow(pages: Arc<Pages>, caller: Arc<Caller>, of: LogSource) -> Lines {
    let (sender, lines) = mpsc::channel(LINES_WAITING);
    spawn(async move {
        let copy = async {
            match of {
                LogSource::Instances(of) => Ok(of_instances(&pages.agent, of, &sender).await?),
                LogSource::Run(id) => Ok(of_run(&*pages.jobs, id, &sender).await?),
                LogSource::Search(request) => search::of_output(&pages.logs, &caller, *request, &sender).await,
                LogSource::Requests(request) => search::of_requests(&pages.logs, *request, &sender).await,
            }
        };
        tokio::select! {
            ended = copy => if let Err(Refusal { error, .. }) = ended {
                let _ = sender.send(format!("regrow: {error}; load the page again to retry")).await;
            },
            () = sender.closed() => {}
        }
    });
    lines
}

async fn of_instances(agent: &Agent, of: OutputOf, sender: &Sender<String>) -> Result<(), AgentError> {
    let mut lines = agent.logs(of, LogsQuery { tail: Some(TAIL), follow: true, ..LogsQuery::default() }).await?;
    while let Some(line) = lines.recv().await {
        let line: Value = serde_json::from_str(&line).unwrap_or_default();
        let instance = line["instance"].as_str().map(|instance| format!("{instance} | ")).unwrap_or_default();
        let mark = if line["stream"] == "regrow" { "regrow: " } else { "" };
        let text = plain(&without_colours(line["line"].as_str().unwrap_or_default()));
        let _ = sender.send(format!("{instance}{mark}{text}")).await;
    }
    Ok(())
}

async fn of_run(jobs: &dyn Jobs, id: RunId, sender: &Sender<String>) -> Result<(), AgentError> {
    let mut cursor = None;
    // The run first: if it has ended, the log that is read next is complete.
    while let Some(run) = jobs.run(id.clone()).await? {
        let mut pieces = jobs.log(id.clone(), cursor.clone()).await?;
        let is_over = pieces.is_empty() && run.state.is_final();
        let text = if is_over { run_log::recap(&run.result.unwrap_or_default(), false) } else { text_of(&pieces) };
        for line in text.lines() {
            let _ = sender.send(line.to_owned()).await;
        }
        match pieces.pop() {
            Some(last) => cursor = Some(last.cursor),
            None if is_over => break,
            None => tokio::time::sleep(POLL_EVERY).await,
        }
    }
    Ok(())
}

fn text_of(pieces: &[LogPiece]) -> String {
    let lines =
        pieces.iter().flat_map(|piece| serde_json::Deserializer::from_slice(&piece.lines).into_iter().flatten());
    lines.map(|line: Line| run_log::shown(&line, false)).collect()
}
