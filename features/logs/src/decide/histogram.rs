//! The steps in which matches are counted over time.

use std::num::NonZeroU64;
use std::ops::Range;

const STEPS_MAX: u64 = 60;
const DAY_MS: u64 = 86_400_000;
const ROUND_SECONDS: [u64; 13] = [1, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 3 * 3600, 6 * 3600, 12 * 3600];

/// The shortest round length that divides a time into 60 steps or fewer, and the start of each step that it touches.
pub(crate) fn steps(times: Range<u64>) -> (NonZeroU64, Vec<u64>) {
    let least = times.end.saturating_sub(times.start).div_ceil(STEPS_MAX);
    let round = ROUND_SECONDS.into_iter().map(|seconds| seconds * 1000).find(|step| *step >= least);
    let step = round.unwrap_or_else(|| least.next_multiple_of(DAY_MS));
    let starts = (times.start / step..times.end.div_ceil(step)).map(|number| number * step).collect();
    (NonZeroU64::new(step).expect("a second or more"), starts)
}
