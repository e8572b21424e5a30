//! `store status`.

use super::replicate;
use clap::Args;
use regrow_client::exit::{Code, Failure, print, print_json};
use regrow_client::store_target::{StoreTarget, failed};
use regrow_model::key::{BACKUPS, Record};
use regrow_model::{Key, Name, observed};
use regrow_store::{Error, Member, MemberStatus, RangeRequest, Remote, Store};
use regrow_text::size;
use serde::Serialize;
use std::path::Path;
use std::time::Duration;

/// Show the size, history, members and backups of the store
///
/// `behind` is the number of revisions that a member lags behind the others. The exit
/// code is 1 if a member has an alarm, and 5 if a member does not answer. Regular
/// backups are those of `store: {backup: …}` in the spec, the newest of each node.
///
/// Examples:
///   regrow store status
///   regrow store status --store http://10.0.0.1:2379 --json
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Status {
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) store: StoreTarget,
}

/// How long the store may take.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The output.
#[derive(Serialize)]
struct Report {
    revision: i64,
    /// The oldest revision that can be read.
    compacted_revision: i64,
    keys: u64,
    leases: usize,
    bytes: u64,
    bytes_in_use: u64,
    /// 0 if unknown.
    quota_bytes: u64,
    no_space: bool,
    /// How many members may fail before writes are refused; `null` for a store that one agent hosts.
    can_lose: Option<usize>,
    members: Vec<Line>,
    /// Regular backups, by node.
    backups: Vec<Backup>,
}

/// The regular backups of a node.
#[derive(Serialize)]
struct Backup {
    node: Name,
    #[serde(flatten)]
    record: observed::Backup,
}

#[derive(Serialize)]
struct Line {
    endpoint: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    version: String,
    leader: bool,
    learner: bool,
    revision: i64,
    /// Revisions that it has not received yet.
    behind: i64,
    bytes: u64,
    bytes_in_use: u64,
    alarms: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl Status {
    pub(super) async fn run(&self, store: &Remote, data: Option<&Path>) -> Result<(), Failure> {
        // Through the etcd API of an agent, the agents seem to be the members.
        let kept = match tokio::time::timeout(ANSWER_MAX, replicate::kept(store)).await {
            Ok(Err(failure)) if failure.code == Code::Unreachable => {
                return Err(replicate::outage(&self.store.access, data, failure.to_string()).await);
            }
            Ok(kept) => kept?,
            Err(_) => {
                let why = format!("no answer in {} s", ANSWER_MAX.as_secs());
                return Err(replicate::outage(&self.store.access, data, why).await);
            }
        };
        let replicas = kept.map(|members| replicate::open(&members, &self.store.access, data)).transpose()?;
        let store = replicas.as_ref().unwrap_or(store);
        // The members first, so that none seems to be ahead of the store.
        let members = store.members().await;
        let can_lose = replicas.is_some().then(|| can_lose(&members));
        let status = store.status().await.map_err(failed)?;
        let leases = store.leases().await.map_err(failed)?.leases.len();
        let oldest = store.oldest().await.map_err(failed)?;
        let told = members.iter().filter_map(|member| member.answer.as_ref().ok());
        let furthest = told.clone().map(|member| member.revision.0).max().unwrap_or(0);
        let report = Report {
            revision: status.revision.0,
            compacted_revision: oldest.0,
            keys: status.keys,
            leases,
            bytes: status.db_size,
            bytes_in_use: status.db_size_in_use,
            quota_bytes: told.map(|member| member.quota).max().unwrap_or(0),
            no_space: status.no_space,
            can_lose,
            members: members.into_iter().map(|member| line(member, furthest)).collect(),
            backups: backups(store).await.map_err(failed)?,
        };
        match self.json {
            true => print_json(&report)?,
            false => print(&text(&report))?,
        }
        let at = |found: &Line| found.endpoint.clone();
        if let Some(found) = report.members.iter().find(|member| !member.alarms.is_empty()) {
            return Err(Failure::failed(format!("{} has an alarm: {}", at(found), found.alarms.join(", "))));
        }
        match report.members.iter().find_map(|member| Some((at(member), member.error.as_ref()?))) {
            Some((at, error)) => Err(Failure::new(Code::Unreachable, format!("{at} does not answer: {error}"))),
            None => Ok(()),
        }
    }
}

/// Members that may fail until there is no majority of those that vote.
fn can_lose(members: &[Member]) -> usize {
    let votes = |member: &&Member| member.answer.as_ref().is_ok_and(|status| !status.learner);
    let learners = members.iter().filter(|member| member.answer.as_ref().is_ok_and(|status| status.learner)).count();
    let majority = (members.len() - learners) / 2 + 1;
    members.iter().filter(votes).count().saturating_sub(majority)
}

/// The records of regular backups. Other stores than Regrow's have none.
async fn backups(store: &Remote) -> Result<Vec<Backup>, Error> {
    let answer = match store.range(RangeRequest::prefix(BACKUPS)).await {
        // The token is for other keys only.
        Err(Error::Denied { .. }) => return Ok(Vec::new()),
        answer => answer?,
    };
    let read = |key: &[u8], value: &[u8]| {
        let key = Key::parse(std::str::from_utf8(key).ok()?)?;
        match Record::from_json(&key, value).ok()? {
            Record::Backup(node, record) => Some(Backup { node, record }),
            _ => None,
        }
    };
    Ok(answer.kvs.iter().filter_map(|kv| read(&kv.key, &kv.value)).collect())
}

fn line(member: Member, furthest: i64) -> Line {
    let (status, error) = match member.answer {
        Ok(status) => (status, None),
        Err(error) => (MemberStatus::default(), Some(error)),
    };
    Line {
        endpoint: member.endpoint,
        id: error.is_none().then(|| format!("{:x}", status.id)),
        behind: if error.is_none() { furthest - status.revision.0 } else { 0 },
        name: status.name,
        version: status.version,
        leader: status.leads,
        learner: status.learner,
        revision: status.revision.0,
        bytes: status.db_size,
        bytes_in_use: status.db_size_in_use,
        alarms: status.alarms,
        error,
    }
}

fn text(report: &Report) -> String {
    let quota = if report.quota_bytes > 0 { format!(" of {}", size(report.quota_bytes)) } else { String::new() };
    let full = if report.no_space { ", full: writes are refused" } else { "" };
    let losses = match report.can_lose {
        None => String::new(),
        Some(0) => "safety    no member may fail, or the store refuses writes\n".to_owned(),
        Some(1) => "safety    one member may fail\n".to_owned(),
        Some(losses) => format!("safety    {losses} members may fail\n"),
    };
    let mut text = format!(
        "revision  {} (from {} on)\nkeys      {}\nleases    {}\nin use    {}{quota}{full}\n{losses}\n",
        report.revision,
        report.compacted_revision,
        report.keys,
        report.leases,
        size(report.bytes_in_use),
    );
    let head = ["endpoint", "name", "version", "role", "revision", "behind", "on disk", "alarms"].map(str::to_owned);
    let rows = report.members.iter().map(|member| {
        let role = if member.leader {
            "leader"
        } else if member.learner {
            "learner"
        } else {
            "follower"
        };
        let alarms = if member.alarms.is_empty() { "-".to_owned() } else { member.alarms.join(", ") };
        match &member.error {
            Some(error) => {
                let dash = || "-".to_owned();
                [member.endpoint.clone(), dash(), dash(), dash(), dash(), dash(), dash(), format!("no answer: {error}")]
            }
            None => [
                member.endpoint.clone(),
                member.name.clone(),
                member.version.clone(),
                role.to_owned(),
                member.revision.to_string(),
                member.behind.to_string(),
                size(member.bytes),
                alarms,
            ],
        }
    });
    table(&mut text, std::iter::once(head).chain(rows).collect());
    if report.backups.is_empty() {
        return text;
    }
    text.push('\n');
    let head = ["backup on", "of", "revision", "size", "file"].map(str::to_owned);
    let rows = report.backups.iter().map(|Backup { node, record }| match &record.newest {
        Some(newest) => {
            [node.to_string(), newest.at.utc(), newest.revision.to_string(), size(newest.bytes), newest.file.clone()]
        }
        None => [node.to_string(), "-".to_owned(), "-".to_owned(), "-".to_owned(), "none yet".to_owned()],
    });
    table(&mut text, std::iter::once(head).chain(rows).collect());
    for Backup { node, record } in &report.backups {
        if let Some(failure) = &record.failure {
            text.push_str(&format!("last attempt on {node} at {} failed: {}\n", failure.at.utc(), failure.reason));
        }
    }
    text
}

/// Adds rows whose columns are aligned.
fn table<const N: usize>(text: &mut String, rows: Vec<[String; N]>) {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..N).map(width).collect();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_model::Time;
    use regrow_store::Revision;

    /// The leader, a member that lags and one that does not answer; backups of one node, and none of another. Columns are
    /// aligned.
    #[test]
    fn members_and_backups_are_told_apart() {
        let member = |endpoint: &str, answer| Member { endpoint: endpoint.to_owned(), answer };
        let status = |name: &str, leads, revision| MemberStatus {
            name: name.to_owned(),
            version: "3.5.16".to_owned(),
            leads,
            revision: Revision(revision),
            db_size: 20_480,
            ..MemberStatus::default()
        };
        let members = [
            member("http://a:1", Ok(status("m0", true, 90))),
            member("http://b:1", Ok(status("m1", false, 87))),
            member("http://c:1", Err("refused".to_owned())),
        ];
        let name = |text| Name::new(text).expect("a name");
        let newest = observed::BackupFile {
            at: Time(1_798_009_200_000),
            file: "/backups/a.db".to_owned(),
            bytes: 20_480,
            revision: regrow_model::Revision(85),
        };
        let reason = "cannot create the folder /backups: Permission denied".to_owned();
        let failure = observed::BackupFailure { since: newest.at, at: newest.at, count: 1, reason };
        let report = Report {
            revision: 91,
            compacted_revision: 1,
            keys: 7,
            leases: 2,
            bytes: 20_480,
            bytes_in_use: 10_240,
            quota_bytes: 2 << 30,
            no_space: false,
            can_lose: Some(can_lose(&members)),
            members: members.into_iter().map(|member| line(member, 90)).collect(),
            backups: vec![
                Backup { node: name("n1"), record: observed::Backup { newest: Some(newest), failure: None } },
                Backup { node: name("n2"), record: observed::Backup { newest: None, failure: Some(failure) } },
            ],
        };
        let expect = "\
revision  91 (from 1 on)
keys      7
leases    2
in use    10.0 KiB of 2.0 GiB
safety    no member may fail, or the store refuses writes

endpoint    name  version  role      revision  behind  on disk   alarms
http://a:1  m0    3.5.16   leader    90        0       20.0 KiB  -
http://b:1  m1    3.5.16   follower  87        3       20.0 KiB  -
http://c:1  -     -        -         -         -       -         no answer: refused

backup on  of                    revision  size      file
n1         2026-12-23T07:00:00Z  85        20.0 KiB  /backups/a.db
n2         -                     -         -         none yet
last attempt on n2 at 2026-12-23T07:00:00Z failed: cannot create the folder /backups: Permission denied
";
        assert_eq!(text(&report), expect);
    }
}
