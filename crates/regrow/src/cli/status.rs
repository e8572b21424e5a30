use super::apply;
use clap::Args;
use futures_util::future::join_all;
use regrow_app::cli::{AppChoice, until_settled};
use regrow_client::connection::Client;
use regrow_client::exit::{Failure, colours, old, print, print_json};
use regrow_client::target::Target;
use regrow_control::status::usage::Usage;
use regrow_control::status::{self, StoreOutage, render, render_wide, render_with_usage};
use regrow_model::Name;
use regrow_proxy::cli::{traffic, traffic_table};
use std::collections::BTreeSet;
use std::time::Duration;

/// Show the health of the app, or of the whole cluster
///
/// In the folder of an app, it shows only that app, with the CPU and
/// memory of its instances.
///
/// If the agent cannot reach the store, the status is as the agent last saw it. The
/// output then begins with the reason, `store_outage` has it in JSON, and the exit
/// code is 5.
///
/// Examples:
///   regrow status
///   regrow status shop
///   regrow status --all --wide
///   regrow status --watch
///   regrow status --wait 1m
///   regrow status --json | jq '.groups[].instances[].pid'
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Status {
    /// Only this app
    #[arg(value_name = "APP", conflicts_with = "app")]
    name: Option<Name>,
    #[command(flatten)]
    choice: AppChoice,
    /// The whole cluster, also in an app's folder
    #[arg(long, conflicts_with_all = ["name", "app"])]
    all: bool,
    /// Also show CPU, memory and restarts of each instance, load, memory and disk of each node, and the traffic of routes. Takes a second
    #[arg(long)]
    wide: bool,
    /// Refresh continuously until Ctrl-C
    #[arg(long, conflicts_with = "json")]
    watch: bool,
    /// First wait until the agent answers and all groups and templates are healthy, at most this long
    #[arg(long, value_name = "TIME", conflicts_with = "watch", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// How often `--watch` refreshes.
const REDRAW: Duration = Duration::from_millis(500);
/// A node measures for a second.
const USAGE_WAIT_MAX: Duration = Duration::from_secs(2);

/// Fails if the agent cannot reach the store, so that scripts do not take an old status for a current one.
fn current(outage: Option<StoreOutage>) -> Result<(), Failure> {
    match outage {
        None => Ok(()),
        Some(StoreOutage { reason, .. }) => Err(old(&reason)),
    }
}

impl Status {
    pub(super) async fn run(mut self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        self.choice.app = self.name.take().or(self.choice.app);
        if !self.all {
            let app = self.choice.find_if_any(target).await?;
            self.choice.app = app.map(|app| app.status.name);
        }
        match (self.wait, &self.choice.app) {
            (Some(wait), Some(app)) => until_settled(&client, app, None, wait).await?,
            (Some(wait), None) => apply::until_answers_healthy(target, wait).await?,
            (None, _) => {}
        }
        if self.json {
            let mut status: serde_json::Value = match self.choice.app {
                Some(_) => serde_json::json!(self.status(&client).await?),
                None => client.get("/api/status").await?,
            };
            if self.wide {
                status["usage"] = client.get("/api/usage").await?;
                if status["routes"].is_array() {
                    status["traffic"] = serde_json::json!(traffic(&client).await?);
                }
            }
            print_json(&status)?;
            return current(serde_json::from_value(status["store_outage"].clone()).unwrap_or_default());
        }
        if !self.watch {
            let (screen, store_outage) = self.screen(&client).await?;
            print(&screen)?;
            return current(store_outage);
        }
        loop {
            let screen = self.screen(&client).await;
            let screen = screen.map_or_else(|failure| format!("{failure}\n"), |(screen, _)| screen);
            // Cursor home; each line clears its rest and the last one the rest of the screen. This avoids flicker.
            let screen = screen.replace('\n', "\x1b[K\n");
            print(&format!("\x1b[H{screen}\x1b[J"))?;
            tokio::select! {
                _ = tokio::signal::ctrl_c() => return Ok(()),
                () = tokio::time::sleep(REDRAW) => {}
            }
        }
    }

    async fn status(&self, client: &Client) -> Result<status::Status, Failure> {
        let mut status: status::Status = client.get("/api/status").await?;
        if self.choice.app.is_some() {
            status.limit_to(&self.choice.find(client).await?);
        }
        Ok(status)
    }

    /// The status as text, and whether it is old.
    async fn screen(&self, client: &Client) -> Result<(String, Option<StoreOutage>), Failure> {
        // The status last, because the usage takes a while.
        let usage: Option<Usage> = if self.wide { Some(client.get("/api/usage").await?) } else { None };
        let status = self.status(client).await?;
        let mut screen = match usage {
            Some(usage) => render_wide(&status, &usage, colours()),
            None if self.choice.app.is_some() => {
                render_with_usage(&status, &usage_of(client, &status).await, colours())
            }
            None => render(&status, colours()),
        };
        if self.wide && !status.routes.is_empty() {
            screen.extend(traffic(client).await?.as_ref().map(traffic_table));
        }
        Ok((screen, status.store_outage))
    }
}

/// The usage of the nodes that run these instances. A node that does not respond is left out, so that it delays no status.
async fn usage_of(client: &Client, status: &status::Status) -> Usage {
    let instances = status.groups.iter().flat_map(|group| &group.instances);
    let nodes: BTreeSet<&Name> = instances.map(|instance| &instance.node).collect();
    let ask = |node| async move {
        let path = format!("/api/usage?node={node}");
        tokio::time::timeout(USAGE_WAIT_MAX, client.get::<Usage>(&path)).await.ok()?.ok()
    };
    let responses = join_all(nodes.into_iter().map(ask)).await;
    Usage { nodes: responses.into_iter().flatten().flat_map(|usage| usage.nodes).collect(), missing: Vec::new() }
}
