//! Lines go into the archive, and leave it by the limits of their group.

use super::{LastError, LogArchive, blocking};
use crate::{Line, Lines, Retention, Source, Stream};
use regrow_agent::Ticker;
use regrow_client::run_log;
use regrow_model::View;
use regrow_model::run::{self, Run};
use regrow_node::clock::now;
use regrow_queue::Output;
use std::collections::BTreeMap;
use std::time::Instant;
use tokio::sync::mpsc;

/// Most lines of a run in one append.
const RUN_LINES_MAX: usize = 256;

impl LogArchive {
    pub(super) async fn keep_collecting(self, mut ticker: Ticker) {
        loop {
            let began = Instant::now();
            let has_more = self.collect().await;
            ticker.report(&self.collector_error.get().map_or(Ok(()), Err));
            // It rests as long as it has worked, so a flood of output takes half a core at most.
            if has_more { ticker.tick_within(began.elapsed()).await } else { ticker.tick().await }
        }
    }

    /// Returns whether more is waiting.
    pub async fn collect(&self) -> bool {
        let mut collectors = self.collectors.clone().lock_owned().await;
        let result = blocking(move || {
            let [instances, proxy, buffer] = collectors.each_mut().map(|it| it.collect(now().0));
            Ok(instances? | proxy? | buffer?)
        })
        .await;
        self.collector_error.record("archive the output of instances", result) == Some(true)
    }

    pub(super) async fn keep_expiring(self, mut ticker: Ticker) {
        let error = LastError::default();
        while let Ok(limits) = self.agent.inspect(|it| limits(it.view())).await {
            let archive = self.archive.clone();
            error.record("compress or drop old logs", blocking(move || archive.expire(&limits, now().0)).await);
            ticker.report(&error.get().map_or(Ok(()), Err));
            ticker.tick().await;
        }
    }

    /// Archives the lines of a run on their way to its log in the queue, up to its `output_mib`.
    pub async fn record_run(&self, run: &Run, mut from: mpsc::Receiver<run::Line>, to: Output) {
        let (id, error, mut batch) = (run.id.to_string(), LastError::default(), Vec::new());
        let mut room = (run.order.output_mib as usize) << 20;
        while room > 0 && from.recv_many(&mut batch, RUN_LINES_MAX).await > 0 {
            let mut lines = Lines::default();
            for line in batch.drain(..) {
                add(&mut lines, &id, &line);
                room = room.saturating_sub(line.line.as_ref().map_or(0, String::len) + 1);
                // The receiver stays until the run has ended.
                let _ = to.send(line).await;
            }
            if room == 0 {
                let text = "the output exceeds output_mib: `regrow job logs` shows its end";
                add(&mut lines, &id, &run::Line::text(now(), run::Stream::Regrow, text));
            }
            let (archive, source) = (self.archive.clone(), Source::Job(run.order.job.to_string()));
            let appended = blocking(move || archive.log(&source)?.append(&lines, serde_json::Value::Null)).await;
            error.record(&format!("archive the output of run {id}"), appended);
        }
        while let Some(line) = from.recv().await {
            let _ = to.send(line).await;
        }
    }
}

fn add(lines: &mut Lines, run: &str, line: &run::Line) {
    let stream = match line.stream {
        run::Stream::Stdout => Stream::Stdout,
        run::Stream::Stderr => Stream::Stderr,
        run::Stream::Event | run::Stream::Regrow => Stream::Regrow,
    };
    let empty = Line { time: line.at.0, stream, run, host: line.host.as_deref().unwrap_or_default(), text: "" };
    match &line.line {
        Some(text) => lines.push(Line { text, ..empty }),
        None => run_log::shown(line, false).trim().lines().for_each(|text| lines.push(Line { text, ..empty })),
    }
}

fn limits(view: &View) -> BTreeMap<String, Retention> {
    let default = Retention::default();
    let limits = view.groups.iter().map(|(name, group)| {
        let bytes = group.spec.logs.archive_mib.map_or(default.bytes, |mib| mib << 20);
        let age = group.spec.logs.archive_for.map_or(default.age, |age| age.0);
        (format!("group/{name}"), Retention { bytes, age })
    });
    limits.collect()
}
