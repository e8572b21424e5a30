//! Gathers an agent's metrics.

use crate::agent::Agent;
use regrow_api::AgentError;
use regrow_client::keys::{Folder, NODE};

use regrow_control::metrics::MetricKind::{Counter, Gauge};
use regrow_control::metrics::{self, Known, Page};
use regrow_model::run::State;
use regrow_node::OwnUsage;
use regrow_node::clock::now;

use regrow_store::Status;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// How long the store and the queue may take: much less than a scrape, which by default has 10 s.
const ASK_MAX: Duration = Duration::from_secs(2);

/// States in which a run ends.
const ENDS: [State; 7] =
    [State::Succeeded, State::Failed, State::Cancelled, State::TimedOut, State::Lost, State::Expired, State::Skipped];

impl Agent {
    /// All metrics of this agent, also while the store is unreachable. Errors: `Unavailable`, the agent is ending.
    pub async fn metrics(&self) -> Result<Page, AgentError> {
        // Another agent may lead as soon as this one's lease has ended, whether this one knows it or not.
        let has_lease = self.store_contact.has_lease();
        let tally = self.records.tally();
        let look = self.report(move |it| {
            let mut page = Page::default();
            let leads = has_lease && it.leads;
            let (view, node, held) = (&it.view, &it.node, &it.held);
            metrics::write(&mut page, Known { view, node, leads, held, tally: &tally, now: now() });
            (page, leads)
        });
        let (mut page, leads) = look.await?;
        let is_reachable = self.store_contact.outage((Instant::now(), now())).is_none();
        let help = "Whether the store answers this agent.";
        page.single("regrow_store_reachable", Gauge, help, f64::from(u8::from(is_reachable)));
        self.timed_store.write(&mut page);
        if let Some(offset) = *self.clock_offset.borrow() {
            let help = "How far this node's clock is ahead of the median of the cluster's clocks.";
            page.single("regrow_clock_offset_seconds", Gauge, help, offset.ahead_ms as f64 / 1_000.0);
        }
        if let Ok((_, own)) = Folder::of(&self.data).certificate(NODE) {
            let help = "When this node's certificate ends.";
            page.single("regrow_certificate_expiry_timestamp_seconds", Gauge, help, own.until as f64);
        }
        self.tasks.write(&mut page);
        for metrics in self.feature_metrics.get().into_iter().flatten() {
            page.append(timeout(ASK_MAX, metrics()).await.unwrap_or_default());
        }
        let mut metric =
            page.metric("regrow_job_runs_total", Counter, "Runs of jobs that this agent ended, by result.");
        let ended = self.queue.as_ref().map(|queue| queue.ended()).unwrap_or_default();
        for state in ENDS {
            metric.add(&[("result", state.as_str())], ended.get(&state).copied().unwrap_or(0) as f64);
        }
        if leads {
            let (status, length) =
                tokio::join!(timeout(ASK_MAX, self.store.status()), timeout(ASK_MAX, self.queue().length()));
            if let Ok(Ok(status)) = status {
                write_store(&mut page, &status);
            }
            if let Ok(Ok(length)) = length {
                let help = "Runs of jobs that have not ended: those that wait, and those under way.";
                page.single("regrow_job_queue_length", Gauge, help, length as f64);
            }
        }
        page.metric("regrow_build_info", Gauge, "1 for the version of this agent.")
            .add(&[("version", env!("CARGO_PKG_VERSION"))], 1.0);
        match OwnUsage::read() {
            Ok(usage) => write_process(&mut page, &usage),
            Err(error) => tracing::debug!("cannot read what this process uses: {error}"),
        }
        Ok(page)
    }
}

fn write_store(page: &mut Page, status: &Status) {
    page.single("regrow_store_revision", Gauge, "The store's revision.", status.revision.0 as f64);
    page.single("regrow_store_size_bytes", Gauge, "Size of the store's files.", status.db_size as f64);
    let help = "What the store's keys and their history take, as the quota counts them.";
    page.single("regrow_store_used_bytes", Gauge, help, status.db_size_in_use as f64);
    // An etcd before 3.6 does not tell.
    if status.quota > 0 {
        page.single("regrow_store_quota_bytes", Gauge, "What the store's keys may take.", status.quota as f64);
    }
}

/// The names are those of Prometheus' own client libraries.
fn write_process(page: &mut Page, usage: &OwnUsage) {
    let help = "Time that the agent has spent on processors.";
    page.single("process_cpu_seconds_total", Counter, help, usage.cpu_seconds);
    page.single("process_resident_memory_bytes", Gauge, "The agent's resident memory.", usage.resident_bytes as f64);
    page.single("process_virtual_memory_bytes", Gauge, "The agent's address space.", usage.virtual_bytes as f64);
    page.single("process_open_fds", Gauge, "Files that the agent has open.", usage.open_files as f64);
    if let Some(most) = usage.open_files_max {
        page.single("process_max_fds", Gauge, "Files that the agent may have open.", most as f64);
    }
    page.single("process_start_time_seconds", Gauge, "When the agent started.", usage.started);
}
