//! The next life of a slot: the assignment in full.

use crate::lifecycle::target::Target;
use crate::workload::{Placement, workload};
use regrow_model::desired::{Assignment, Goal};
use regrow_model::observed::{Instance, WorldErrorKind};
use regrow_model::spec::{Backoff, Ports};
use regrow_model::{CauseId, Digest, InstanceId, Time, View};
use std::time::Duration;

/// What a slot's next life takes over.
pub(super) struct Life {
    pub(super) incarnation: u64,
    pub(super) crashes: u32,
    pub(super) not_before: Time,
    pub(super) cause: CauseId,
}

/// The assignment of a slot at a place.
pub(super) fn assignment(
    view: &View,
    target: &Target<'_>,
    id: &InstanceId,
    place: Placement,
    life: Life,
    now: Time,
) -> Assignment {
    let same_version = view.assignments.get(id).filter(|before| before.version == target.version);
    let first_incarnation = match same_version {
        Some(before) => before.first_incarnation,
        None => Some(life.incarnation).filter(|first| *first > 1),
    };
    Assignment {
        first_incarnation,
        workload: workload(view, target, id, &place),
        node: place.node,
        incarnation: life.incarnation,
        goal: Goal::Run,
        version: target.version,
        successor: None,
        canary: None,
        address: place.address,
        port: place.port,
        not_before: life.not_before,
        crashes: life.crashes,
        cause: life.cause,
        at: now,
    }
}

/// How long the restart after the `crashes`th end in a row waits: the first not at all, then `first`, doubled each
/// time up to `max`, each less up to a quarter. The jitter comes from the slot and its life, so that a plan made twice
/// is the same plan.
pub(super) fn wait(backoff: &Backoff, crashes: u32, id: &InstanceId, incarnation: u64) -> Duration {
    if crashes < 2 {
        return Duration::ZERO;
    }
    let wait = regrow_backoff::Backoff::new(backoff.first.0, backoff.max.0).after(crashes - 1);
    let drawn = Digest::of([id.to_string().as_bytes(), &incarnation.to_le_bytes()]).number() % 1_000;
    wait - wait / 4 * u32::try_from(drawn).unwrap_or_default() / 1_000
}

/// How long a slot waits after a start that its data has prevented: twice as long as before that start.
pub(super) fn wait_for_data(backoff: &Backoff, refused: &Assignment) -> Duration {
    let last = refused.not_before.since(refused.at);
    last.saturating_mul(2).max(backoff.first.0).min(backoff.max.0)
}

/// What an end means for the next life.
pub(super) struct End {
    /// Ends in a row before the instance was healthy for `backoff.reset`; the one that is looked at is counted.
    pub(super) crashes: u32,
    /// Its drawn port is somebody else's: another is needed.
    pub(super) port_refused: bool,
}

/// Judges the end of a life.
///
/// A port that was drawn and turned out to be taken is our bad luck, not the version's fault, and is not counted: the
/// next one is tried at once. It is counted where the draw starts again from the first port, so that a range with no
/// free port does not spin.
pub(super) fn end(seen: &Instance, assignment: &Assignment, ports: Ports) -> End {
    let refused = |kind| seen.error.as_ref().is_some_and(|error| error.kind == kind);
    let port_refused = refused(WorldErrorKind::PortInUse) && ports.fixed().is_none();
    // Neither is the program's fault, and the next start waits until Docker and the image are there.
    let waits = refused(WorldErrorKind::Unavailable) || refused(WorldErrorKind::NoImage);
    let counted = !waits && (!port_refused || assignment.port >= ports.last);
    End { crashes: assignment.crashes.saturating_add(counted.into()), port_refused }
}
