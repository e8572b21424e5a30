//! `regrow logs`. It has no subcommands, because a group may have any name: `load` is a load only with `--into`.

mod app;
mod groups;
mod load;
mod output;
mod search;
mod status;

use clap::Args;
use jiff::tz::{Offset, TimeZone};
use regrow_client::exit::{Code, Failure, plain, say};
use regrow_client::target::Target;
use regrow_model::Name;
use std::collections::BTreeMap;

/// Show or search the output of instances and jobs, from any node
///
/// In an app's folder, or with the name of an app, a group or an instance, it shows their latest
/// output, the oldest first.
/// With a query, --until, --limit, --by or --histogram, it searches the archives of all nodes, which
/// have stopped and replaced instances too, and shows the newest first. If the output of a node
/// is missing, the command shows the rest, names the node, and exits with code 5.
///
/// All terms of a query must hold:
///   timeout  "timed out"  ~REGEX      text anywhere in the line
///   level=error  user.id!=7           a field of a line in JSON or logfmt
///   status>=500  path~"^/api"         a number; a regular expression
///   !TERM                             the opposite
///
/// Examples:
///   regrow logs --follow
///   regrow logs web-0
///   regrow logs web --follow
///   regrow logs web --since 10m --grep 'error|timeout'
///   regrow logs shop --since 1h 'status>=500 path~"^/api"'
///   regrow logs shop level=error --histogram
///   regrow logs web event=order --by city --stats amount
///   regrow logs web timeout --context 5
///   regrow logs route/web 'status>=500'
///   regrow logs --status
///   regrow logs load --into elastic old.jsonl
#[derive(Args, Clone)]
#[command(verbatim_doc_comment)]
#[command(override_usage = "regrow logs [OPTIONS] [NAME] [QUERY]...
       regrow logs --status
       regrow logs load --into <TARGET> <FILE>...")]
pub struct Logs {
    /// An instance, such as web-0, a group, a job, an app, the cluster, or route/NAME for an access log
    name: Option<String>,
    /// The groups and jobs of the app whose whole log is meant.
    #[arg(skip)]
    owners: Vec<Name>,
    /// What to search for
    query: Vec<String>,
    /// Keep printing new lines until Ctrl-C; without a search, until the instances are removed
    #[arg(long, short, conflicts_with_all = ["until", "histogram"])]
    follow: bool,
    /// Show the last N lines of each instance, at most 100000. Default: 100; with --since all. In a search: as --limit
    #[arg(long, value_name = "N")]
    tail: Option<usize>,
    /// Search, and show the newest N matches, at most 100000; with --by, the N most frequent values. Default: 100
    #[arg(long, value_name = "N", conflicts_with_all = ["tail", "histogram"])]
    limit: Option<usize>,
    /// Show lines since this time: a duration before now, such as 10m, or a time, such as 2026-12-01T02:30:00Z or, in local time, '2026-12-01 02:30'
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Search lines before this time
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
    /// Read a time without an offset as UTC, and not as local time
    #[arg(long)]
    utc: bool,
    /// Show only lines that match this regular expression
    #[arg(long, value_name = "REGEX")]
    grep: Option<String>,
    /// Search, and also show N lines before and after each match, at most 1000
    #[arg(long, short = 'C', value_name = "N", conflicts_with_all = ["follow", "histogram"])]
    context: Option<u64>,
    /// Count the matches over time. Default for --since: 1h
    #[arg(long)]
    histogram: bool,
    /// Count the matches for each value of this field, the most frequent first
    #[arg(long, value_name = "FIELD", conflicts_with_all = ["follow", "context"])]
    by: Option<String>,
    /// Show the sum, the mean and percentiles of this numeric field
    #[arg(long, value_name = "FIELD", conflicts_with_all = ["follow", "context"])]
    stats: Option<String>,
    /// Show only output on this node. Default: for an instance the node that runs it, otherwise all nodes
    #[arg(long, value_name = "NAME")]
    node: Option<Name>,
    /// Print one JSON object per line (ts, stream, line; for a group also instance) instead of text
    #[arg(long)]
    json: bool,
    /// Show what each node keeps, has dropped and has shipped
    #[arg(long, conflicts_with_all = ["name", "into"], conflicts_with_all = FILTERS)]
    status: bool,
    /// Load files (- for standard input) into this Elasticsearch target of the spec. The index has no replicas and is not
    /// refreshed meanwhile; its settings are restored afterwards, also after a kill. Prints the lines that were refused
    #[arg(long, value_name = "TARGET", conflicts_with = "node", conflicts_with_all = FILTERS)]
    into: Option<Name>,
}

const FILTERS: [&str; 10] =
    ["context", "follow", "tail", "limit", "since", "until", "grep", "histogram", "by", "stats"];

impl Logs {
    /// Whether its arguments leave open whose logs it shows.
    pub fn needs_app(&self) -> bool {
        self.name.is_none() && !self.status && self.grouping().is_none()
    }

    /// Runs the command.
    pub async fn run(mut self, target: &Target) -> Result<(), Failure> {
        self.add_time_zone()?;
        if !self.owners.is_empty() {
            let client = &target.client()?;
            return self.print_search(client, None, self.search(client, None).await?).await;
        }
        if self.needs_app() {
            return Err(Failure::usage("name an app, a group or an instance, or run this in an app's folder"));
        }
        let has_name = self.name.as_ref().is_some_and(|word| Name::new(word).is_ok() || word.starts_with("route/"));
        if self.grouping().is_some() && !has_name {
            self.query.splice(..0, self.name.take());
            return self.group_all_logs(&target.client()?).await;
        }
        let Some(name) = &self.name else { return status::show(&target.client()?, self.node, self.json).await };
        let how_to_load = "to load files: regrow logs load --into TARGET FILE...";
        match self.into {
            Some(_) if name != "load" || self.query.is_empty() => return Err(Failure::usage(how_to_load)),
            Some(into) => return load::run(target.client()?, into, &self.query).await,
            None => {}
        }
        if let Some(route) = name.strip_prefix("route/") {
            return self.show_route(&target.client()?, route).await;
        }
        let wrong = "is not the name of an instance, such as web-0, or of a group; `regrow status` lists them";
        let name = Name::new(name).map_err(|_| Failure::usage(format!("`{name}` {wrong}")))?;
        self.show(&target.client()?, &name).await.map_err(|failure| match failure.code {
            Code::NotFound if name.as_str() == "load" => failure.with_hint(how_to_load),
            _ => failure,
        })
    }

    /// Gives times without an offset that of this machine, which the agents do not know. They check all other forms.
    fn add_time_zone(&mut self) -> Result<(), Failure> {
        let zone = if self.utc { TimeZone::UTC } else { TimeZone::system() };
        let mut shifted = Vec::new();
        for text in [&mut self.since, &mut self.until].into_iter().flatten() {
            if let Ok(local) = text.parse::<jiff::civil::DateTime>()
                && text.parse::<jiff::Timestamp>().is_err()
            {
                let time = zone.to_timestamp(local).map_err(|error| Failure::usage(format!("`{text}`: {error}")))?;
                if zone.to_offset(time) != Offset::UTC {
                    shifted.push(format!("{text} is {time}"));
                }
                *text = time.to_string();
            }
        }
        if !shifted.is_empty() {
            say(format!("Note: in local time, {}; add --utc for UTC.", shifted.join(" and ")));
        }
        Ok(())
    }

    /// The access log of a route is a search in HAProxy's output.
    async fn show_route(&self, client: &regrow_client::connection::Client, route: &str) -> Result<(), Failure> {
        let mut search = self.clone();
        search.query.push(format!("route={}", Name::new(route).map_err(Failure::usage)?));
        search.show(client, &Name::new(regrow_model::proxy::LOG_NAME).expect("a name")).await
    }

    fn is_search(&self) -> bool {
        !self.query.is_empty()
            || self.until.is_some()
            || self.limit.is_some()
            || self.context.is_some()
            || self.histogram
            || self.grouping().is_some()
    }

    async fn show(&self, client: &regrow_client::connection::Client, name: &Name) -> Result<(), Failure> {
        if self.is_search() {
            return self.print_search(client, Some(name), self.search(client, Some(name)).await?).await;
        }
        match self.show_output(client, name).await {
            // A job, the cluster, or a group that was removed. A token for jobs may not even ask for a group.
            Err(failure) if matches!(failure.code, Code::NotFound | Code::Refused) => {
                match self.search(client, Some(name)).await {
                    Ok(first) if first.is_of_app || first.positions.values().any(|logs| !logs.is_empty()) => {
                        self.print_search(client, Some(name), first).await
                    }
                    _ => Err(failure),
                }
            }
            result => result,
        }
    }
}

/// Fails if nodes are missing, with a line for each.
fn check_complete(missing: &BTreeMap<Name, String>) -> Result<(), Failure> {
    let lines: Vec<_> =
        missing.iter().map(|(node, why)| format!("logs of node {node} are missing: {}", plain(why))).collect();
    if lines.is_empty() { Ok(()) } else { Err(Failure::new(Code::Unreachable, lines.join("\n  "))) }
}
