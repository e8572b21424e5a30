//! Chooses a target's next delivery from the difference between its incidents and the messages already sent.

use super::{Delivery, Incident, Ledger, MessageId, Notice, Operation, SendError};
use regrow_backoff::Backoff;
use regrow_model::spec::{Destination, NotifyTarget, Topic};
use regrow_model::{Digest, Name, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Details are collected for so long. The time doubles with each reply, so a crash loop does not fill its thread.
const BATCH_MIN: Duration = Duration::from_secs(2);
const BATCH_MAX: Duration = Duration::from_secs(3_600);

/// Deliveries that failed in a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SendFailure {
    /// Why the last one failed.
    pub error: String,
    /// How many.
    pub count: u32,
    /// Nothing is sent before.
    pub retry_at: Time,
}

/// The record of the messages sent to a target about an incident.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Sent {
    /// `None` also if the target has rejected it.
    message: Option<MessageId>,
    /// The title and the number of events that the message shows.
    shown: Option<(String, u64)>,
    /// The events that were sent as details.
    pub(super) detailed: u64,
    replies: u32,
    /// A new message has said that the incident is resolved.
    has_resolution: bool,
    /// When the message or its last reminder was sent.
    #[serde(default)]
    announced: Time,
    at: Time,
}

impl Sent {
    pub(super) fn is_nothing(&self) -> bool {
        self.shown.is_none()
    }
}

impl Ledger {
    /// The delivery to attempt now. Save the ledger before sending it.
    pub fn prepare(&mut self, name: &Name, target: &NotifyTarget, cluster: &Name, now: Time) -> Option<Delivery> {
        if self.failure.as_ref().is_some_and(|failure| now < failure.retry_at) {
            return None;
        }
        if let Some(Destination::Heartbeat(heartbeat)) = target.destination() {
            // Each one changes the ledger, so none is sent while the store does not answer.
            let is_due = self.last_sent.is_none_or(|last| now < last || now.since(last) >= heartbeat.every.0);
            self.in_flight = is_due.then(|| Delivery::without_incident(cluster, "Heartbeat", String::new(), now));
        } else if self.in_flight.is_none() {
            let next = |incident: &Incident| next_operation(incident, target, cluster, now);
            self.incidents.retain(|incident| !incident.is_resolved || next(incident).is_some());
            // New incidents come first, then the one that has waited longest.
            let due = self.incidents.iter_mut().filter_map(|incident| Some((next(incident)?, incident)));
            let (operation, incident) = due.min_by_key(|(_, incident)| incident.sent.at)?;
            let notice = match operation {
                Operation::Post | Operation::Edit(_) => incident.notice(cluster),
                Operation::Reply(_) => Notice { details: incident.take_details(), ..incident.notice(cluster) },
                Operation::Remind(_) => incident.reminder(cluster, now),
            };
            let id = Digest::of_json(&(name, self.destination, &operation, &notice, incident.sent.announced));
            self.in_flight = Some(Delivery { id, at: now, operation, notice });
        }
        self.in_flight.clone()
    }

    /// Records the result of the delivery in flight.
    pub fn settle(&mut self, result: Result<MessageId, SendError>, now: Time) {
        match &result {
            Ok(_) => (self.failure, self.last_sent) = (None, Some(now)),
            Err(error) => {
                let count = self.failure.as_ref().map_or(0, |failure| failure.count).saturating_add(1);
                let retry_at = now.after(error.backoff(count));
                self.failure = Some(SendFailure { error: error.to_string(), count, retry_at });
                if !matches!(error, SendError::Rejected(_)) {
                    return;
                }
            }
        }
        let Some(Delivery { operation, notice, .. }) = self.in_flight.take() else { return };
        let Some(Incident { sent, .. }) = self.incidents.iter_mut().find(|it| it.id == notice.incident) else { return };
        sent.at = now;
        let (shown, is_resolved) = (Some((notice.title, notice.events)), notice.resolved.is_some());
        match operation {
            Operation::Post => {
                (sent.message, sent.shown, sent.has_resolution) = (result.ok(), shown, is_resolved);
                sent.announced = now;
            }
            Operation::Remind(_) => sent.announced = now,
            Operation::Edit(_) => sent.shown = shown,
            Operation::Reply(_) => (sent.replies, sent.has_resolution) = (sent.replies + 1, is_resolved),
        }
    }
}

fn next_operation(incident: &Incident, target: &NotifyTarget, cluster: &Name, now: Time) -> Option<Operation> {
    let sent = &incident.sent;
    // Those who have heard of an incident hear of its end, also in a silence.
    if incident.is_silenced && (sent.is_nothing() || !incident.is_resolved) {
        return None;
    }
    let Some((title, events)) = &sent.shown else { return Some(Operation::Post) };
    let reminder_at = target.remind_every.map(|every| sent.announced.after(every.0)).filter(|at| *at <= now);
    // A crash loop is healthy most of the time.
    if !incident.is_resolved && reminder_at.is_some_and(|at| incident.cleared.is_none() || incident.last_failure >= at)
    {
        return Some(sent.message.clone().map_or(Operation::Post, Operation::Remind));
    }
    let message = sent.message.clone()?;
    let can_edit = target.destination().is_some_and(Destination::can_edit);
    if can_edit && (*title != incident.notice(cluster).title || *events < sent.detailed) {
        return Some(Operation::Edit(message));
    }
    let batch = Backoff::new(BATCH_MIN, BATCH_MAX).after(sent.replies.saturating_add(1));
    // The message itself shows a single event.
    let has_details = can_edit && incident.events > sent.detailed.max(1);
    let is_due = if incident.is_resolved {
        has_details || (target.wants(Topic::Healed) && !sent.has_resolution)
    } else {
        has_details && now.since(sent.at) >= batch
    };
    is_due.then_some(Operation::Reply(message))
}
