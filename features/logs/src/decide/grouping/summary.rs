//! The figures of some lines, in a form that adds up over chunks and nodes.

use regrow_model::spec::Statistic;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A bucket keeps 7 of the 52 bits of a number's fraction. So a percentile is off by less than 1%, and whole numbers up
/// to 256 are exact. HdrHistogram has the same buckets, but only for whole numbers from 0 on.
const DROPPED_BITS: u32 = 45;
/// Smaller numbers are in the bucket of 0. The two limits allow about 26,000 buckets.
const MAGNITUDE_MIN: f64 = 1e-10;
const MAGNITUDE_MAX: f64 = 1e20;
/// Estimates of memory, with the nodes of the maps.
const SUMMARY_BYTES: usize = 256;
const BUCKET_BYTES: usize = 24;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(super) struct Summary {
    pub(super) lines: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    numbers: Option<Numbers>,
}

/// The values of the numeric field.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
struct Numbers {
    sum: f64,
    min: f64,
    max: f64,
    buckets: BTreeMap<i32, u64>,
}

impl Summary {
    pub(super) fn add(&mut self, number: Option<f64>) {
        self.lines += 1;
        let Some(number) = number else { return };
        let numbers = self.numbers.get_or_insert_with(Numbers::empty);
        numbers.extend_totals(number, number, number);
        *numbers.buckets.entry(bucket_of(number)).or_default() += 1;
    }

    pub(super) fn merge(&mut self, other: Summary) {
        self.lines += other.lines;
        let Some(other) = other.numbers else { return };
        let numbers = self.numbers.get_or_insert_with(Numbers::empty);
        numbers.extend_totals(other.sum, other.min, other.max);
        for (bucket, count) in other.buckets {
            *numbers.buckets.entry(bucket).or_default() += count;
        }
    }

    /// `None`: no line had a number.
    pub(super) fn get(&self, statistic: Statistic) -> Option<f64> {
        let numbers = self.numbers.as_ref();
        match statistic {
            Statistic::Count => Some(self.lines as f64),
            Statistic::Sum => Some(numbers?.sum),
            Statistic::Mean => Some(numbers?.sum / numbers?.count() as f64),
            Statistic::Min => Some(numbers?.min),
            Statistic::P50 => numbers?.percentile(50),
            Statistic::P90 => numbers?.percentile(90),
            Statistic::P95 => numbers?.percentile(95),
            Statistic::P99 => numbers?.percentile(99),
            Statistic::Max => Some(numbers?.max),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        SUMMARY_BYTES + self.numbers.as_ref().map_or(0, |numbers| numbers.buckets.len() * BUCKET_BYTES)
    }
}

impl Numbers {
    fn empty() -> Numbers {
        Numbers { sum: 0.0, min: f64::MAX, max: f64::MIN, buckets: BTreeMap::new() }
    }

    fn extend_totals(&mut self, sum: f64, min: f64, max: f64) {
        // JSON has no infinity.
        self.sum = (self.sum + sum).clamp(f64::MIN, f64::MAX);
        self.min = self.min.min(min);
        self.max = self.max.max(max);
    }

    fn count(&self) -> u64 {
        self.buckets.values().sum()
    }

    /// By the nearest-rank method.
    fn percentile(&self, percent: u64) -> Option<f64> {
        let rank = (self.count() * percent).div_ceil(100);
        if rank == self.count() {
            return Some(self.max);
        }
        let mut seen = 0;
        for (bucket, count) in &self.buckets {
            seen += count;
            if seen >= rank {
                return Some(number_of(*bucket).max(self.min).min(self.max));
            }
        }
        None
    }
}

/// Buckets have the order of their numbers.
fn bucket_of(number: f64) -> i32 {
    if number.abs() < MAGNITUDE_MIN {
        return 0;
    }
    let bucket = (number.abs().min(MAGNITUDE_MAX).to_bits() >> DROPPED_BITS) as i32;
    if number < 0.0 { -bucket } else { bucket }
}

fn number_of(bucket: i32) -> f64 {
    f64::from_bits(u64::from(bucket.unsigned_abs()) << DROPPED_BITS).copysign(f64::from(bucket))
}
