//! Readings of the proxies, and decisions by hand.

use regrow_model::canary::{Sample, Verdict};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Kind, Name, Recorded, Ref, Time, View, observed};
use std::time::Duration;

/// The errors of a reading that covers a longer time are no burst.
const GAP: Duration = Duration::from_secs(10);

/// A change of a group's canary.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// The leader has read the proxies' counters.
    Read {
        /// When the canary began to serve. A reading of an earlier canary changes nothing.
        since: Time,
        /// When the reading began.
        at: Time,
        /// The canary's requests since the reading before.
        new: Sample,
        /// Those of the other instances.
        old: Sample,
    },
    /// Let the rollout go on now.
    Promote,
    /// Roll the version back.
    Abort,
}

/// No canary waits for a decision. It is the caller's fault, and nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} has no canary that waits for a decision; see `regrow explain {0}`")]
pub struct CanaryError(pub Ref);

impl Request {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, group: &Name, cause: &CauseId) -> Result<Recorded, CanaryError> {
        let object = Ref::new(Kind::Group, group);
        let mut status = view.group_status.get(group).map(|it| observed::Group::clone(it)).unwrap_or_default();
        let open = status.canary.as_mut().filter(|it| it.verdict.is_none() && super::is_pending(view, group));
        let message = match (self, open) {
            (Request::Read { since, at, new, old }, Some(canary)) if canary.since == Some(*since) => {
                let before = canary.figures;
                canary.figures.add(with_times(*new, before.new), with_times(*old, before.old));
                if at.since(canary.read_at.unwrap_or(*since)) > GAP {
                    (canary.figures.burst, canary.figures.last_errors) = (before.burst, 0);
                }
                canary.read_at = Some(*at);
                None
            }
            (Request::Read { .. }, _) => return Ok(Recorded::default()),
            (Request::Promote | Request::Abort, None) => return Err(CanaryError(object)),
            (Request::Promote, Some(canary)) => {
                canary.verdict = Some(Verdict::Passed(format!("it was promoted by hand ({})", canary.figures)));
                Some("the canary was promoted")
            }
            (Request::Abort, Some(canary)) => {
                canary.verdict = Some(Verdict::Failed(format!("it was aborted by hand ({})", canary.figures)));
                Some("the canary was aborted")
            }
        };
        Ok(Recorded {
            changes: vec![Change::Put(Record::Group(group.clone(), Box::new(status)))],
            events: Vec::from_iter(message.map(|message| Draft::new(EventKind::Canary, object, message, cause))),
        })
    }
}

/// After a reload, HAProxy's mean is of few requests. The earlier one then counts.
fn with_times(read: Sample, before: Sample) -> Sample {
    if read.timed < before.timed / 2 {
        Sample { timed: before.timed, response_ms: before.response_ms, ..read }
    } else {
        read
    }
}
