//! One problem, from its first event until it is resolved.

use super::Notice;
use super::outbox::Sent;
use super::signal::Signal;
use regrow_model::spec::Topic;
use regrow_model::{CauseId, Digest, Kind, Name, Ref, Time};
use regrow_plan::span;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Most lines that wait to be sent. Older ones are only counted.
const LINES_MAX: usize = 20;
/// Longest line, in bytes.
const LINE_BYTES_MAX: usize = 300;
/// How long after the verdict on a commit the events of its objects still belong to it.
const ROLLBACK_TIME: Duration = Duration::from_secs(60);

/// One problem of one object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Incident {
    pub(super) id: Digest,
    pub(super) topic: Topic,
    pub(super) object: Ref,
    pub(super) cause: Option<CauseId>,
    /// For a deploy, the objects for which its commit has failed.
    #[serde(default)]
    blamed: Vec<Ref>,
    /// The last failure.
    summary: String,
    opened: Time,
    pub(super) last_failure: Time,
    /// Since when the problem is gone.
    pub(super) cleared: Option<Time>,
    /// It has been gone for long enough. Nothing is added any more.
    pub(super) is_resolved: bool,
    /// A silence covers it, or did until the problem was gone.
    #[serde(default)]
    pub(super) is_silenced: bool,
    pub(super) events: u64,
    /// The last events that were not sent yet.
    pub(super) lines: Vec<String>,
    pub(super) sent: Sent,
}

impl Incident {
    /// The current content of the incident's message.
    pub(super) fn notice(&self, cluster: &Name) -> Notice {
        let what = match self.topic {
            Topic::Healed => "is healthy again",
            Topic::Deployed => "has a new release",
            Topic::Drift => "was changed by hand",
            Topic::Failed | Topic::JobFailed => "has failed",
            Topic::Held => "has changes that are held back",
            Topic::RolledBack => "was rolled back",
            Topic::DiskFull => "is running out of space",
            Topic::NodeLost => "is lost",
        };
        let resolved = self.cleared.filter(|_| self.is_resolved);
        let lasted = resolved.filter(|_| self.topic != Topic::Deployed).map(|at| span(at.since(self.opened)));
        let state = lasted.map(|lasted| format!("Resolved after {lasted}: ")).unwrap_or_default();
        Notice {
            incident: self.id,
            cluster: cluster.clone(),
            topic: self.topic,
            object: self.object.clone(),
            title: format!("[{cluster}] {state}{} {what}", self.object),
            summary: self.summary.clone(),
            opened: self.opened,
            resolved,
            events: self.events,
            details: Vec::new(),
        }
    }

    /// The same as a reminder.
    pub(super) fn reminder(&self, cluster: &Name, now: Time) -> Notice {
        let notice = self.notice(cluster);
        Notice { title: format!("{} (open for {})", notice.title, span(now.since(self.opened))), ..notice }
    }

    pub(super) fn open(topic: Topic, signal: &Signal, cluster: &Name) -> Incident {
        let mut incident = Incident {
            id: Digest::of_json(&(cluster, topic, &signal.object, signal.at)),
            topic,
            object: signal.object.clone(),
            cause: signal.cause.clone(),
            blamed: Vec::new(),
            summary: String::new(),
            opened: signal.at,
            last_failure: signal.at,
            cleared: None,
            is_resolved: false,
            is_silenced: false,
            events: 0,
            lines: Vec::new(),
            sent: Sent::default(),
        };
        incident.add(signal);
        // An announcement is one message, with nothing to wait for.
        if topic == Topic::Deployed {
            (incident.cleared, incident.is_resolved) = (Some(signal.at), true);
        }
        incident
    }

    /// Whether a signal belongs to it. The problems of a node or the cluster are independent: a full disk must not hide
    /// the loss of the node.
    pub(super) fn covers(&self, signal: &Signal) -> bool {
        let is_by_topic = matches!(self.object.kind, Kind::Node | Kind::Cluster | Kind::Deploy);
        let is_same =
            self.object == signal.object && signal.topic.is_none_or(|topic| !is_by_topic || topic == self.topic);
        let is_consequence =
            self.topic == Topic::NodeLost && self.cause == signal.cause && signal.object.kind != Kind::Node;
        let is_verdict = signal.blamed.contains(&self.object);
        !self.is_resolved && (is_same || is_consequence || is_verdict || self.is_of_rollback(signal))
    }

    /// Whether it collects the failures beyond the limit of incidents.
    pub(super) fn is_overflow(&self) -> bool {
        self.topic == Topic::Failed && self.object.kind == Kind::Cluster
    }

    fn is_of_rollback(&self, signal: &Signal) -> bool {
        self.blamed.contains(&signal.object) && signal.at.since(self.last_failure) <= ROLLBACK_TIME
    }

    pub(super) fn add(&mut self, signal: &Signal) {
        let text = regrow_text::without_colours(&signal.text);
        let text = text[..text.floor_char_boundary(LINE_BYTES_MAX)].replace(char::is_control, " ");
        self.events += 1;
        self.lines.push(format!("{} {text}", signal.at.utc()));
        self.lines.drain(..self.lines.len().saturating_sub(LINES_MAX));
        let Some(topic) = signal.topic.filter(|_| !self.is_of_rollback(signal)) else { return };
        if !signal.blamed.is_empty() {
            // It is the commit's incident from now on, and stays open until a commit works.
            (self.object, self.blamed, self.topic) = (signal.object.clone(), signal.blamed.clone(), topic);
        }
        (self.last_failure, self.cleared, self.is_silenced) = (signal.at, None, false);
        if topic >= self.topic {
            (self.topic, self.summary, self.cause) = (topic, text, signal.cause.clone());
        }
    }

    /// Takes the lines that were not sent yet.
    pub(super) fn take_details(&mut self) -> Vec<String> {
        let unsent = self.events - std::mem::replace(&mut self.sent.detailed, self.events);
        let omitted = unsent.saturating_sub(self.lines.len() as u64);
        let note = (omitted > 0).then(|| format!("({omitted} more before these: regrow events)"));
        note.into_iter().chain(self.lines.drain(..)).collect()
    }
}
