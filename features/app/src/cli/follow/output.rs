//! Shows the output of release commands as it comes. It reads the archive, which outlives them.

use super::steps::Steps;
use regrow_client::connection::Client;
use regrow_logs::api::{SearchRequest, SearchResponse};
use regrow_model::{Name, Time};
use std::time::Duration;

/// A search waits for every node, and one that hangs must not hold up the deploy.
const SEARCH_MAX: Duration = Duration::from_secs(2);
const LINES_MAX: usize = 1_000;

pub(super) struct CommandOutput(SearchRequest);

impl CommandOutput {
    pub(super) fn new(commands: Vec<Name>, since: Time) -> CommandOutput {
        let since = Some(regrow_logs::rfc3339(since.0));
        CommandOutput(SearchRequest {
            owners: commands,
            since,
            limit: Some(LINES_MAX),
            without_jobs: true,
            ..SearchRequest::default()
        })
    }

    /// Prints the new lines. A caller who may not read logs sees none.
    pub(super) async fn show(&mut self, client: &Client, steps: &Steps) {
        let search = tokio::time::timeout(SEARCH_MAX, client.post("/api/logs/search", &self.0)).await;
        let Ok(Ok(SearchResponse { found, positions, .. })) = search else { return };
        if found.has_more {
            steps.note("| (`regrow logs release` has more lines)");
        }
        for hit in found.hits.iter().rev() {
            steps.note(&format!("| {}", regrow_text::without_colours(&hit.line)));
        }
        self.0.after.extend(positions);
    }
}
