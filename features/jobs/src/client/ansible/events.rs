//! Parses the callback plugin's events from the lines of the output.

use super::super::limits::{DIFF_BYTES_MAX, MESSAGE_BYTES_MAX, NAME_BYTES_MAX, RECAP_HOSTS_MAX};
use super::super::sink::Sink;
use super::Recaps;
use regrow_model::run::{HostOutcome, Line, Recap, RunEvent, Stream};
use regrow_text::truncated;
use serde::Deserialize;

/// Reads the output.
pub(super) struct Events<'a> {
    mark: String,
    sink: &'a Sink,
    recap: Option<Recaps>,
    /// Running counts, for a playbook that did not finish.
    counted: Recaps,
}

/// The payload that the plugin writes after the mark.
#[derive(Deserialize)]
#[serde(untagged)]
enum PluginEvent {
    Recap { hosts: Recaps },
    Event(RunEvent),
}

impl<'a> Events<'a> {
    /// `mark`: the prefix of the plugin's lines.
    pub(super) fn new(mark: String, sink: &'a Sink) -> Events<'a> {
        Events { mark, sink, recap: None, counted: Recaps::new() }
    }

    /// Parses a line of the output, and returns the line to report, if any.
    pub(super) fn line(&mut self, line: &str) -> Option<Line> {
        let Some(told) = line.strip_prefix(&self.mark) else { return Some(self.sink.as_written(Stream::Stdout, line)) };
        let event = match serde_json::from_str(told).ok() {
            Some(PluginEvent::Recap { hosts }) => {
                self.recap = Some(hosts);
                return None;
            }
            // The plugin does not report the other events of a run, so drop them regardless of who wrote the line.
            Some(PluginEvent::Event(
                event @ (RunEvent::Play { .. } | RunEvent::Task { .. } | RunEvent::Host { .. }),
            )) => event,
            Some(PluginEvent::Event(_)) | None => {
                tracing::debug!("a line of the callback plugin is left out: it does not fit");
                return None;
            }
        };
        // Mask secrets before truncating: a part of a secret would not be recognized.
        let line = self.sink.event(event);
        let event = line.event.map(bounded);
        if let Some(RunEvent::Host { host, outcome, .. }) = &event {
            self.count(host, *outcome);
        }
        Some(Line { event, ..line })
    }

    fn count(&mut self, host: &str, outcome: HostOutcome) {
        if self.counted.len() >= RECAP_HOSTS_MAX && !self.counted.contains_key(host) {
            return;
        }
        let recap: &mut Recap = self.counted.entry(host.to_owned()).or_default();
        match outcome {
            HostOutcome::Ok | HostOutcome::Ignored => recap.ok += 1,
            HostOutcome::Changed => {
                recap.ok += 1;
                recap.changed += 1;
            }
            HostOutcome::Failed => recap.failures += 1,
            HostOutcome::Unreachable => recap.unreachable += 1,
            HostOutcome::Skipped => recap.skipped += 1,
        }
    }

    /// Host by host: as Ansible counted, or as far as it came.
    pub(super) fn recap(self) -> Recaps {
        self.recap.unwrap_or(self.counted)
    }
}

/// An event with texts of a bounded length: what a module says is nobody's promise.
fn bounded(event: RunEvent) -> RunEvent {
    match event {
        RunEvent::Play { play } => RunEvent::Play { play: truncated(&play, NAME_BYTES_MAX) },
        RunEvent::Task { task } => RunEvent::Task { task: truncated(&task, NAME_BYTES_MAX) },
        RunEvent::Host { host, task, outcome, message, diff } => RunEvent::Host {
            host: truncated(&host, NAME_BYTES_MAX),
            task: truncated(&task, NAME_BYTES_MAX),
            outcome,
            message: truncated(&message, MESSAGE_BYTES_MAX),
            diff: truncated(&diff, DIFF_BYTES_MAX),
        },
        other => other,
    }
}
