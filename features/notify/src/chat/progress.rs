//! Shows a run in one message: its state, and the end of its output.

use super::Bot;
use super::client::Message;
use crate::decide::MessageId;
use regrow_api::AgentError;
use regrow_client::exit::plain;
use regrow_client::run_log;
use regrow_jobs::api::Jobs;
use regrow_model::RunId;
use regrow_model::run::{HostOutcome, Line, Play, Run, RunEvent, Task};
use std::time::Duration;

/// Slack allows about 50 edits a minute.
const INTERVAL: Duration = Duration::from_secs(2);
const TAIL_BYTES_MAX: usize = 2_000;

/// The end of a run's output, in which the worker has masked the job's secrets.
#[derive(Default)]
struct Tail {
    text: String,
    cursor: Option<String>,
}

/// Edits a message until the run has ended.
pub(super) async fn follow(bot: &Bot, id: RunId, posted: &MessageId) {
    let (mut tail, mut shown) = (Tail::default(), Message::default());
    loop {
        tokio::time::sleep(INTERVAL).await;
        let run = match tail.advance(&*bot.api.jobs, &id).await {
            Ok(Some(run)) => run,
            Ok(None) => {
                return bot.update(posted, &Message::new(format!("Run {id} is no longer kept"), tail.text)).await;
            }
            Err(_) => continue,
        };
        let why = if run.why.is_empty() { String::new() } else { format!(" ({})", run.why) };
        let heading = format!("Run {id} of {} by {}: {}{why}", run.order.job, run.order.by, run.state);
        let message = Message::new(heading, &tail.text);
        if message != shown {
            bot.update(posted, &message).await;
            shown = message;
        }
        if run.state.is_final() {
            return;
        }
    }
}

impl Tail {
    /// Reads the run before its output, so that the output of an ended run is complete.
    async fn advance(&mut self, jobs: &dyn Jobs, id: &RunId) -> Result<Option<Run>, AgentError> {
        let Some(run) = jobs.run(id.clone()).await? else { return Ok(None) };
        loop {
            let pieces = jobs.log(id.clone(), self.cursor.clone()).await?;
            if pieces.is_empty() {
                return Ok(Some(run));
            }
            for piece in pieces {
                let lines = serde_json::Deserializer::from_slice(&piece.lines).into_iter().map_while(Result::ok);
                self.text.extend(lines.map(|line| shown(&run, &line)));
                self.cursor = Some(piece.cursor);
            }
            if self.text.len() > TAIL_BYTES_MAX {
                self.text.replace_range(..self.text.ceil_char_boundary(self.text.len() - TAIL_BYTES_MAX), "…");
            }
        }
    }
}

/// A line as the command line shows it. A single module is run for its output, so that is added.
fn shown(run: &Run, line: &Line) -> String {
    let mut text = run_log::shown(line, false);
    if matches!(&run.order.task, Task::Ansible(task) if matches!(task.play, Play::Module { .. }))
        && let Some(RunEvent::Host { outcome: HostOutcome::Ok | HostOutcome::Changed, message, .. }) = &line.event
    {
        text.extend(message.lines().map(|line| format!("      {}\n", plain(&regrow_text::without_colours(line)))));
    }
    text
}
