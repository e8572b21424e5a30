//! Searches the archives, and prints matches or their counts.

use super::{Logs, check_complete, groups};
use crate::wire::{SearchRequest, SearchResponse};
use crate::{Grouping, Hit, Passage, Source, Stream, rfc3339};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_client::format;
use regrow_model::{Name, Time};
use regrow_text::without_colours;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const PATH: &str = "/api/logs/search";
const FOLLOW_EVERY: Duration = Duration::from_millis(500);
/// The longest bar of a histogram.
const BAR_COLUMNS: u64 = 44;

impl Logs {
    pub(super) async fn search(&self, client: &Client, name: Option<&Name>) -> Result<SearchResponse, Failure> {
        client.post(PATH, &self.request(name)).await
    }

    /// Prints a response, and with `--follow` all that comes after it.
    pub(super) async fn print_search(
        &self,
        client: &Client,
        name: Option<&Name>,
        first: SearchResponse,
    ) -> Result<(), Failure> {
        if self.follow {
            return tokio::select! {
                result = self.follow_search(client, name, first) => result,
                _ = tokio::signal::ctrl_c() => Ok(()),
            };
        }
        self.print_result(&first)
    }

    pub(super) async fn group_all_logs(&self, client: &Client) -> Result<(), Failure> {
        self.print_result(&client.post(PATH, &self.request(None)).await?)
    }

    pub(super) fn grouping(&self) -> Option<Grouping> {
        if self.by.is_none() && self.stats.is_none() {
            return None;
        }
        Some(Grouping {
            by: self.by.clone(),
            stats: self.stats.clone(),
            limit: self.limit.or(self.tail),
            ..Grouping::default()
        })
    }

    fn print_result(&self, response: &SearchResponse) -> Result<(), Failure> {
        if let Some((table, grouping)) = response.table.as_ref().zip(self.grouping()) {
            groups::print_table(table, &grouping, self.json)?;
        } else if self.histogram {
            print(&histogram(&response.found.histogram, self.json))?;
        } else {
            // Programs get nothing but matches, unless they ask.
            let context = if self.json && self.context.is_none() { &[] } else { &response.context[..] };
            let mut passages = response.found.passages(context);
            if self.is_latest_output(response) {
                passages.reverse();
            }
            self.print_passages(passages.iter())?;
            if let Some(oldest) =
                response.found.hits.last().filter(|_| response.found.has_more && !self.is_latest_output(response))
            {
                // Other lines may have the same millisecond, so the next page includes it.
                say(format!(
                    "regrow: there are older matches: raise --limit, or use --until {}",
                    rfc3339(oldest.time + 1)
                ));
            }
        }
        check_complete(&response.missing)
    }

    /// Whether the archive stands in for the output of an app or a removed group, which reads from the top.
    fn is_latest_output(&self, response: &SearchResponse) -> bool {
        let is_named = |hit: &Hit| {
            let names = [hit.source.name(), hit.source.owner().1];
            matches!(hit.source, Source::Instance(_)) && self.name.as_deref().is_some_and(|name| names.contains(&name))
        };
        !self.is_search() && (response.is_of_app || response.found.hits.iter().all(is_named))
    }

    fn request(&self, name: Option<&Name>) -> SearchRequest {
        let Logs { grep, since, until, histogram, node, context, .. } = self.clone();
        let grouping = self.grouping();
        let limit = if histogram || grouping.is_some() { Some(0) } else { self.limit.or(self.tail) };
        let name = name.cloned();
        let query = self.query.join(" ");
        SearchRequest {
            name,
            owners: self.owners.clone(),
            query,
            grep,
            since,
            until,
            limit,
            histogram,
            grouping,
            node,
            context,
            ..SearchRequest::default()
        }
    }

    /// The positions are kept here, so it resumes after a restart of any agent.
    async fn follow_search(&self, client: &Client, name: Option<&Name>, first: SearchResponse) -> Result<(), Failure> {
        let (since, limit) = (Some(rfc3339(first.at)), Some(SearchRequest::LIMIT_MAX));
        let mut request = SearchRequest { since, limit, ..self.request(name) };
        let (mut next, mut reported) = (Ok::<_, Failure>(first), None);
        loop {
            let problem = match next {
                Ok(response) => {
                    if response.found.has_more && !request.after.is_empty() {
                        say("regrow: too many new matches; the older ones are left out here");
                    }
                    self.print_passages(response.found.passages(&[]).iter().rev())?;
                    request.after.extend(response.positions);
                    check_complete(&response.missing).err().map(|failure| failure.to_string())
                }
                Err(failure) if matches!(failure.code, Code::Unreachable | Code::TimedOut) => Some(failure.to_string()),
                Err(failure) => return Err(failure),
            };
            if problem != reported {
                say(format!("regrow: {}", problem.as_deref().unwrap_or("all nodes answer again")));
                reported = problem;
            }
            tokio::time::sleep(FOLLOW_EVERY).await;
            next = client.post(PATH, &request).await;
        }
    }

    fn print_passages<'a>(&self, passages: impl Iterator<Item = &'a Passage<'a>>) -> Result<(), Failure> {
        let texts =
            passages.map(|lines| lines.iter().map(if self.json { as_json } else { as_text }).collect::<String>());
        print(&Vec::from_iter(texts).join(if self.context.is_some() && !self.json { "--\n" } else { "" }))
    }
}

fn as_text(&(hit, is_match): &(&Hit, bool)) -> String {
    let mark = match hit.stream {
        _ if !is_match => '-',
        Stream::Stderr => '!',
        Stream::Stdout | Stream::Regrow => '|',
    };
    let source = format!("{} {}", hit.source.name(), hit.host);
    plain(&format!("{} {} {mark} {}", rfc3339(hit.time), source.trim_end(), without_colours(&hit.line))) + "\n"
}

fn as_json(&(hit, is_match): &(&Hit, bool)) -> String {
    let mut line = json!({"ts": rfc3339(hit.time), "stream": hit.stream, "line": hit.line, "node": hit.node});
    let labels = hit.source.labels().into_iter().chain([("run", &*hit.run), ("host", &hit.host)]);
    labels.filter(|(_, value)| !value.is_empty()).for_each(|(key, value)| line[key] = value.into());
    if !is_match {
        line["context"] = true.into();
    }
    format!("{line}\n")
}

fn histogram(counts: &BTreeMap<u64, u64>, json: bool) -> String {
    let most = counts.values().copied().fold(1, u64::max);
    let row = |(start, count): (&u64, &u64)| {
        if json {
            return json!({"ts": rfc3339(*start), "count": count}).to_string();
        }
        let (bar, width) = ("█".repeat((count * BAR_COLUMNS).div_ceil(most) as usize), most.to_string().len());
        format!("{}  {count:>width$}  {bar}", format::at(Time(*start)))
    };
    counts.iter().map(|step| format!("{}\n", row(step).trim_end())).collect()
}
