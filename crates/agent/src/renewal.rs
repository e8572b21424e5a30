//! Renews this node's certificate after half of its life, and reports when that fails.
//!
//! **Flow.** A node asks the agents that it knows, until one has the authority's key. Their URLs are kept in the data folder: a node
//! whose certificate has ended cannot read them from the store. It signs with its own copy of the key only if none of them can,
//! because it may have been revoked while it was off.

use crate::Agent;
use crate::api::certificates::{Certificate, RENEW};
use crate::background::{Task, Ticker};
use futures_util::StreamExt;
use regrow_backoff::Backoff;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure};
use regrow_client::keys::{CA, CA_KEY, CertificateInfo, Folder, NODE, day, now, pem, renewal};
use regrow_model::condition::Subject;
use regrow_store::tls::Tls;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;

/// The URLs of the other control nodes, one a line.
pub(crate) const AGENTS: &str = "agents";
/// Between two checks of the certificate.
const PERIOD: Duration = Duration::from_secs(5);
const RETRY: Backoff = Backoff::secs(2, 300);
/// Failures in a row before a report. The first tries of a new agent come before it knows the others.
const FAILURES_REPORTED: u32 = 3;
/// Agents that are asked at once, and how long each may take.
const ASKED_AT_ONCE: usize = 8;
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// The problem with the certificate, for people. The outer `None`: not known yet.
pub(crate) type Problem = watch::Sender<Option<Option<String>>>;

/// Runs before the node joins, because joining needs a valid certificate.
pub(crate) fn task(data: PathBuf, folder: Folder, problem: Problem) -> Task {
    Task::new("certificate", (data, folder, problem), keep_valid).every(PERIOD)
}

/// Tells the cluster of the problem, and keeps the URLs up to date.
pub(crate) fn report_task(agent: &Agent, problem: Problem) -> Task {
    Task::new("certificate-report", (agent.clone(), problem), report).every(PERIOD)
}

async fn keep_valid((data, folder, problem): (PathBuf, Folder, Problem), mut ticker: Ticker) {
    let mut failures = 0;
    loop {
        let mut wait = PERIOD;
        // The reloader of the keys tells of a file that cannot be read.
        if let Ok((der, own)) = folder.certificate(NODE) {
            let result = match own.is_due(now()) {
                true => renew(&data, &folder, pem("CERTIFICATE", &der)).await.map_err(|failure| failure.to_string()),
                false => Ok(()),
            };
            failures = if result.is_ok() { 0 } else { failures + 1 };
            match result {
                Ok(()) => drop(problem.send_replace(Some(None))),
                Err(why) => {
                    wait = RETRY.after(failures).min(own.lifetime() / 20);
                    if failures == FAILURES_REPORTED {
                        tracing::warn!("cannot renew this node's certificate, which ends {}: {why}", day(own.until));
                    }
                    if failures >= FAILURES_REPORTED && is_urgent(&own) {
                        let text = format!("its certificate ends {} UTC, and is not renewed: {why}", day(own.until));
                        problem.send_replace(Some(Some(text)));
                    }
                }
            }
        }
        ticker.tick_within(wait).await;
    }
}

/// The node with the authority's key may be off for a while without an incident.
fn is_urgent(own: &CertificateInfo) -> bool {
    own.left(now()) < own.lifetime() / 4
}

async fn renew(data: &Path, folder: &Folder, old: String) -> Result<(), Failure> {
    let new = match ask_others(data, folder, Certificate { pem: old.clone() }).await {
        Err(failure) if failure.code != Code::Refused && folder.path(CA_KEY).exists() => {
            renewal::issue(folder, &old, now())
        }
        answer => answer,
    };
    renewal::install(folder, &new?, now())?;
    tracing::info!("renewed this node's certificate until {}", day(folder.certificate(NODE)?.1.until));
    Ok(())
}

async fn ask_others(data: &Path, folder: &Folder, old: Certificate) -> Result<String, Failure> {
    let urls = regrow_text::read(&data.join(AGENTS)).unwrap_or_default();
    // Without this node's certificate, which may have ended.
    let tls = Tls { ca: Some(folder.path(CA)), cert: None, key: None };
    let addresses = urls.lines().filter_map(|url| url.strip_prefix("https://"));
    let clients: Vec<Client> = addresses
        .map(|address| Client::Tcp { address: address.to_owned(), tls: Some(tls.clone()), token: None, of_agent: true })
        .collect();
    let old = &old;
    let ask =
        |client: Client| async move { tokio::time::timeout(ANSWER_MAX, client.post::<Certificate>(RENEW, old)).await };
    let mut answers = futures_util::stream::iter(clients).map(ask).buffer_unordered(ASKED_AT_ONCE);
    let mut refusal = None;
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(Ok(new)) => return Ok(new.pem),
            Ok(Err(failure)) if failure.code == Code::Refused => refusal = Some(failure),
            Ok(Err(_)) | Err(_) => {}
        }
    }
    Err(refusal
        .unwrap_or_else(|| Failure::failed("no agent with the authority's key (keys/ca.key) answers over HTTPS")))
}

async fn report((agent, problem): (Agent, Problem), mut ticker: Ticker) {
    let mut written = None;
    loop {
        let urls = agent.inspect(|it| {
            let others = it.view().control_nodes().filter(|(name, _)| *name != it.node());
            others.filter_map(|(_, node)| Some(format!("{}\n", node.http.as_ref()?))).collect::<String>()
        });
        // If all others are off, the last ones are still the best guess.
        if let Some(urls) = urls.await.ok().filter(|urls| !urls.is_empty() && written.as_ref() != Some(urls)) {
            let result =
                regrow_sys::file::replace(&agent.data.join(AGENTS), urls.as_bytes(), regrow_sys::file::PRIVATE);
            ticker.report(&result);
            written = result.is_ok().then_some(urls);
        }
        let known = problem.borrow().clone();
        if let Some(problem) = known {
            agent.report_condition(Subject::Certificate, problem).await;
        }
        ticker.tick().await;
    }
}
