//! `regrow route` and `regrow proxy`.

use crate::wire::{AUTHORITY, RETRY, ROUTES, TRAFFIC};
use crate::{RECENT_MINUTES, Series, Traffic};
use clap::{Args, Subcommand};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, print_json, say};
use regrow_client::target::Target;
use regrow_proxy_planner::{CertificateStatus, RouteStatus};
use regrow_text::columns;

/// Show domains and their certificates
#[derive(Args)]
pub struct Route {
    #[command(subcommand)]
    command: RouteCommand,
}

#[derive(Subcommand)]
enum RouteCommand {
    /// List each domain with its service and its certificate
    ///
    /// Examples:
    ///   regrow route ls
    ///   regrow route ls --json | jq '.[].certificates'
    #[command(verbatim_doc_comment, alias = "list")]
    Ls {
        /// Print JSON instead of text
        #[arg(long)]
        json: bool,
    },
    /// Try the certificates and DNS records that have failed again now
    ///
    /// Regrow retries by itself, with growing pauses. This ends the pause, unless the authority
    /// has asked for it or the domain has failed five times within an hour.
    ///
    /// Example:
    ///   regrow route retry
    #[command(verbatim_doc_comment)]
    Retry,
}

/// Work with the proxy that serves the routes
#[derive(Args)]
pub struct Proxy {
    #[command(subcommand)]
    command: ProxyCommand,
}

#[derive(Subcommand)]
enum ProxyCommand {
    /// Print the authority of names under .localhost, .test and .internal
    ///
    /// Example:
    ///   regrow proxy ca >ca.pem && curl --cacert ca.pem https://shop.localhost
    #[command(verbatim_doc_comment)]
    Ca,
}

impl Route {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let client = target.client()?;
        match self.command {
            RouteCommand::Ls { json: true } => print_json(&client.get::<serde_json::Value>(ROUTES).await?),
            RouteCommand::Ls { json: false } => list(&client.get::<Vec<_>>(ROUTES).await?),
            RouteCommand::Retry => {
                say(match client.post::<Vec<String>>(RETRY, &()).await?.join(", ").as_str() {
                    "" => "Nothing can be retried now. `regrow explain route/NAME` shows the next attempt.".to_owned(),
                    domains => format!("Trying {domains} again. `regrow route ls` shows the result."),
                });
                Ok(())
            }
        }
    }
}

impl Proxy {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.command {
            ProxyCommand::Ca => print(&target.client()?.get::<String>(AUTHORITY).await?),
        }
    }
}

/// The traffic for `status --wide`; `None`: the caller may not read routes.
pub async fn traffic(client: &Client) -> Result<Option<Traffic>, Failure> {
    match client.get(TRAFFIC).await {
        Err(failure) if failure.code == Code::Refused => Ok(None),
        result => result.map(Some),
    }
}

/// A row for each route, and below it one for each of its instances.
pub fn traffic_table(traffic: &Traffic) -> String {
    let row = |name: String, series: &Series| {
        let recent = series.recent(traffic.at);
        let [median, slow, slowest] = [50, 95, 99].map(|percent| recent.latencies.percentile(percent));
        vec![
            name,
            recent.requests.to_string(),
            recent.errors.to_string(),
            median,
            slow,
            slowest,
            series.active.to_string(),
        ]
    };
    let mut rows = vec![["  ROUTE", "REQUESTS", "ERRORS", "P50", "P95", "P99", "OPEN"].map(str::to_owned).to_vec()];
    for (name, route) in &traffic.routes {
        rows.push(row(format!("  {name}"), &route.all));
        rows.extend(route.instances.iter().map(|(name, series)| row(format!("    {name}"), series)));
    }
    let missing: String =
        traffic.missing.iter().map(|(node, why)| format!("  without {node}: {}\n", plain(why))).collect();
    format!("\ntraffic of the last {RECENT_MINUTES} minutes\n{}{missing}", columns(&rows))
}

fn list(routes: &[RouteStatus]) -> Result<(), Failure> {
    if routes.is_empty() {
        say("There are no routes. Add one with `regrow domain add`, or give a group `domain: shop.example.com`.");
        return Ok(());
    }
    let mut rows = vec![["ROUTE", "URL", "TO", "STATE", "CERTIFICATE"].map(str::to_owned).to_vec()];
    for route in routes {
        rows.extend(route.urls.iter().map(|url| {
            let certificate = route.certificate_of(url).map_or("-".to_owned(), CertificateStatus::summary);
            vec![route.name.to_string(), url.clone(), route.destination(), route.state.as_str().to_owned(), certificate]
        }));
    }
    print(&columns(&rows))?;
    for route in routes {
        route.problems.iter().for_each(|problem| say(format!("route/{}: {}", route.name, plain(problem))));
    }
    Ok(())
}
