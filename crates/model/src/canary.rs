//! The canary of a group's newest version, as [`crate::observed::Group`] records it.

use crate::{Digest, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The comparison of a new version with the good one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Canary {
    /// The new version.
    pub version: Digest,
    /// When its instance first became healthy.
    pub since: Option<Time>,
    /// The request counts of the proxies since then.
    pub figures: Figures,
    /// When the last reading began.
    pub read_at: Option<Time>,
    /// `None`: it is still being watched.
    pub verdict: Option<Verdict>,
}

/// The decision on a canary, with its reason for people.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "CanaryVerdict")]
pub enum Verdict {
    /// The rollout goes on.
    Passed(String),
    /// The same, without a comparison.
    Skipped(String),
    /// The version is rolled back.
    Failed(String),
}

/// The requests of both versions in the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// Of the canary.
    pub new: Sample,
    /// Of the group's other instances.
    pub old: Sample,
    /// The canary's errors in the last reading.
    pub last_errors: u64,
    /// Its most errors in two readings in a row.
    pub burst: u64,
}

/// The requests of one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Sample {
    /// Requests, or connections of a TCP route.
    pub requests: u64,
    /// Those with a status of 500 or above, or without an answer.
    pub errors: u64,
    /// How many of the latest requests `response_ms` is of.
    pub timed: u64,
    /// The sum of the times until their responses began.
    pub response_ms: u64,
}

impl Canary {
    /// One that has not started yet.
    pub fn of(version: Digest) -> Canary {
        Canary { version, since: None, figures: Figures::default(), read_at: None, verdict: None }
    }
}

impl Figures {
    /// Adds the requests and errors of a reading, and takes its times.
    pub fn add(&mut self, new: Sample, old: Sample) {
        self.burst = self.burst.max(self.last_errors + new.errors);
        self.last_errors = new.errors;
        for (sum, read) in [(&mut self.new, new), (&mut self.old, old)] {
            *sum = Sample { requests: sum.requests + read.requests, errors: sum.errors + read.errors, ..read };
        }
    }
}

impl Sample {
    /// The part of its requests that failed, 0 to 1.
    pub fn error_rate(self) -> f64 {
        (self.errors as f64 / self.requests.max(1) as f64).min(1.0)
    }

    /// The mean time until a response began.
    pub fn mean_ms(self) -> Option<u64> {
        self.response_ms.checked_div(self.timed)
    }
}

/// As `12 of 60 requests failed (20.0%), mean 35 ms`.
impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.requests == 0 {
            return f.write_str("no requests");
        }
        write!(f, "{} of {} requests failed ({:.1}%)", self.errors, self.requests, 100.0 * self.error_rate())?;
        self.mean_ms().iter().try_for_each(|mean| write!(f, ", mean {mean} ms"))
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "new version: {}; old version: {}", self.new, self.old)
    }
}

/// As `the canary passed: …`.
impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Passed(why) => write!(f, "the canary passed: {why}"),
            Verdict::Skipped(why) => write!(f, "the canary was skipped: {why}"),
            Verdict::Failed(why) => write!(f, "the canary failed: {why}"),
        }
    }
}
