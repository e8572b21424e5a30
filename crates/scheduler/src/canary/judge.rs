//! Compares a canary's figures with the old version's. The reasons for the numbers: `docs/design/0069-canaries.md`.

use regrow_model::canary::{Figures, Sample, Verdict};

/// With fewer requests, the checks decide.
const REQUESTS_MIN: u64 = 100;

/// Errors outside its worst burst from which a canary can fail.
const ERRORS_MIN: u64 = 5;

/// Its rate of errors must exceed the old one by this factor, and by this part of its requests.
const ERRORS_FACTOR: f64 = 1.5;
const ERRORS_MARGIN: f64 = 0.01;

/// An equal version reaches this logarithm of the likelihood ratio in fewer than one of 8,000 readings (e^9).
const EVIDENCE_MIN: f64 = 9.0;

/// Timed requests of each version from which their means are compared.
const TIMED_MIN: u64 = 200;

/// Its mean must exceed the old one by this factor, and by this time.
const LATENCY_FACTOR: u64 = 2;
const LATENCY_MARGIN_MS: u64 = 50;

/// Errors count at any time. Latency counts only when the time `is_over`, because a new process starts with cold caches.
pub(super) fn verdict(figures: &Figures, is_over: bool) -> Option<Verdict> {
    if has_more_errors(figures) {
        Some(Verdict::Failed(format!("it has more errors ({figures})")))
    } else if !is_over {
        None
    } else if is_slower(figures) {
        Some(Verdict::Failed(format!("it is slower ({figures})")))
    } else if figures.new.requests < REQUESTS_MIN {
        Some(Verdict::Passed(format!("too few requests to compare, so its checks decided ({figures})")))
    } else {
        Some(Verdict::Passed(format!("it does no worse ({figures})")))
    }
}

/// Any instance can drop all its requests for a moment, so the worst burst does not count.
fn has_more_errors(&Figures { new, old, burst, .. }: &Figures) -> bool {
    let new = Sample { errors: new.errors.saturating_sub(burst), requests: new.requests.saturating_sub(burst), ..new };
    // The old instances were out of rotation, so there is nothing to compare with.
    let is_alone = old.requests < new.requests / 4;
    let bound = f64::max(old.error_rate() * ERRORS_FACTOR, old.error_rate() + ERRORS_MARGIN);
    new.errors >= ERRORS_MIN && new.error_rate() > bound && (is_alone || evidence(new, old) >= EVIDENCE_MIN)
}

/// The statistic of the G-test, halved: how unevenly the errors fall on the two versions, given their requests.
fn evidence(new: Sample, old: Sample) -> f64 {
    let common_rate = (new.errors + old.errors) as f64 / (new.requests + old.requests).max(1) as f64;
    let term = |it: &Sample| it.errors as f64 * (it.errors as f64 / (common_rate * it.requests.max(1) as f64)).ln();
    [new, old].iter().filter(|it| it.errors > 0).map(term).sum()
}

fn is_slower(Figures { new, old, .. }: &Figures) -> bool {
    let means = new.mean_ms().zip(old.mean_ms()).filter(|_| new.timed.min(old.timed) >= TIMED_MIN);
    means.is_some_and(|(new, old)| new > (old * LATENCY_FACTOR).max(old + LATENCY_MARGIN_MS))
}
