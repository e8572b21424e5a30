//! Moves slots, for all commands that do so.

use regrow_text::columns;
use std::time::{Duration, Instant};

use crate::admin::{Cluster, MoveLimits, MovedSlots, Progress};
use crate::plan::Move;
use crate::topology::NodeId;

use super::access::{Access, Confirmation, name};
use super::failure::Failure;
use super::io::Io;

/// Size of the batches in which keys are moved.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct BatchOptions {
    /// Number of keys to move at once. The source serves no clients while it sends a batch
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    batch: u32,
    /// Time limit for one batch, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    batch_timeout: u64,
}

impl BatchOptions {
    pub(super) fn limits(self) -> MoveLimits {
        MoveLimits { batch_keys: self.batch as usize, batch_timeout: Duration::from_secs(self.batch_timeout) }
    }
}

/// Options of commands that move slots.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct SlotMoveOptions {
    #[command(flatten)]
    pub(super) pace: BatchOptions,
    #[command(flatten)]
    pub(super) consent: Confirmation,
    #[command(flatten)]
    pub(super) access: Access,
}

/// The result, for `--json`.
#[derive(serde::Serialize)]
pub(super) struct Outcome<'a> {
    pub(super) done: bool,
    pub(super) moves: &'a [Move],
    #[serde(flatten)]
    pub(super) carried: MovedSlots,
}

/// The moves as a table.
pub(super) fn shown(cluster: &Cluster, moves: &[Move]) -> String {
    let node = |id: &NodeId| cluster.picture().node(id).map_or_else(|| id.to_string(), name);
    let mut rows = vec![["FROM", "TO", "COUNT", "SLOTS"].map(str::to_owned).to_vec()];
    rows.extend(
        moves
            .iter()
            .map(|one| vec![node(&one.from), node(&one.to), one.slots.len().to_string(), one.slots.to_string()]),
    );
    columns(&rows)
}

/// Prints the moves, asks for confirmation, makes them and waits until all nodes agree. A dry run only prints them.
pub(super) async fn confirm_and_move(
    cluster: &mut Cluster,
    moves: &[Move],
    how: &SlotMoveOptions,
    io: &mut Io,
) -> Result<(), Failure> {
    let text = shown(cluster, moves);
    let json = how.access.json;
    if moves.is_empty() || how.consent.dry_run {
        let done = moves.is_empty();
        return io.data(json, &Outcome { done, moves, carried: MovedSlots::default() }, || {
            if done { "nothing to move".to_owned() } else { text }
        });
    }
    io.say(text.trim_end());
    if !how.consent.yes {
        io.confirm("Move these slots?")?;
    }
    let carried = carry(cluster, moves, how.pace, how.access.settle(), io).await?;
    io.data(json, &Outcome { done: true, moves, carried }, || {
        format!("moved {} slots with {} keys; all nodes agree", carried.slots, carried.keys)
    })
}

/// Makes the moves with a progress line, and waits until all nodes agree.
pub(super) async fn carry(
    cluster: &mut Cluster,
    moves: &[Move],
    pace: BatchOptions,
    settle: Duration,
    io: &mut Io,
) -> Result<MovedSlots, Failure> {
    let start = Instant::now();
    let carried = cluster.carry(moves, pace.limits(), &mut |progress| io.over(&line(progress, start.elapsed()))).await;
    io.end_line();
    let carried = carried?;
    cluster.settle(settle, |_| true).await?;
    Ok(carried)
}

fn line(progress: Progress, elapsed: Duration) -> String {
    let rate = progress.slots as f64 / elapsed.as_secs_f64().max(0.001);
    let left = (progress.slots_total - progress.slots) as f64 / rate.max(0.001);
    format!(
        "{} of {} slots, {} keys, {rate:.0} slots/s, {left:.0} s left",
        progress.slots, progress.slots_total, progress.keys
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress() {
        let progress = Progress { slots: 50, slots_total: 150, keys: 7 };
        assert_eq!(line(progress, Duration::from_secs(5)), "50 of 150 slots, 7 keys, 10 slots/s, 10 s left");
    }
}
