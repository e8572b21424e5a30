//! The times until responses began. HAProxy rounds each to a step, and counts it in a stick table.
//!
//! The steps are the preferred numbers R20 of ISO 3, so a time is off by at most 8 %.

use super::backend_id::BackendId;
use super::config::{BUFFER, HANDOVER, ONCE, WAITING_ROOM};
use regrow_model::Name;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::AddAssign;

const DECADE: [u32; 20] = [10, 11, 12, 14, 16, 18, 20, 22, 25, 28, 32, 36, 40, 45, 50, 56, 63, 71, 80, 90];
/// Each millisecond below 10, four decades, and 100 s for all that is slower.
pub(crate) const STEPS: usize = 10 + 4 * DECADE.len() + 1;

/// The number of responses, by their time in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Latencies(pub(crate) BTreeMap<u32, u64>);

/// HAProxy's counters since its worker started, by route and server, and then by step.
pub(crate) type TimedResponses = BTreeMap<(Name, String), BTreeMap<u32, u32>>;

impl Latencies {
    /// The number of responses.
    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// The time within which this percentage of the responses began. `None`: there were none.
    pub fn percentile_ms(&self, percent: u64) -> Option<u32> {
        let rank = (self.count() * percent).div_ceil(100);
        let mut below = 0;
        self.0.iter().find_map(|(ms, count)| {
            below += count;
            (below >= rank).then_some(*ms)
        })
    }

    /// The same for people.
    pub fn percentile(&self, percent: u64) -> String {
        match self.percentile_ms(percent) {
            None => "-".to_owned(),
            Some(0) => "<1 ms".to_owned(),
            Some(ms @ ..1_000) => format!("{ms} ms"),
            Some(ms) => format!("{} s", f64::from(ms) / 1e3),
        }
    }

    pub(crate) fn sum_ms(&self) -> u64 {
        self.0.iter().map(|(ms, count)| u64::from(*ms) * count).sum()
    }

    /// The number of responses within each bound, without those within an earlier one.
    pub(crate) fn buckets(&self, bounds_ms: &[u32]) -> Vec<u64> {
        let starts = [0].into_iter().chain(bounds_ms.iter().map(|bound| bound + 1));
        starts.zip(bounds_ms).map(|(start, end)| self.0.range(start..=*end).map(|(_, count)| count).sum()).collect()
    }

    /// The responses between two readings of one worker.
    pub(crate) fn between(before: Option<&BTreeMap<u32, u32>>, after: &BTreeMap<u32, u32>) -> Latencies {
        let added = after.iter().map(|(ms, count)| {
            // A smaller count is that of an entry which has expired, and was created again.
            let earlier = before.and_then(|before| before.get(ms)).filter(|earlier| *earlier <= count);
            (*ms, u64::from(count - earlier.unwrap_or(&0)))
        });
        Latencies(added.filter(|(_, count)| *count > 0).collect())
    }
}

impl AddAssign<&Latencies> for Latencies {
    fn add_assign(&mut self, other: &Latencies) {
        other.0.iter().for_each(|(ms, count)| *self.0.entry(*ms).or_default() += count);
    }
}

/// All steps in milliseconds, in rising order.
pub(crate) fn steps() -> impl Iterator<Item = u32> {
    let decades = [1, 10, 100, 1_000].into_iter().flat_map(|factor| DECADE.map(|step| step * factor));
    (0..10).chain(decades).chain([100_000])
}

/// The lines of the map that rounds a time. HAProxy takes the first that matches.
pub(crate) fn rounding() -> impl Iterator<Item = String> {
    let ends = steps().skip(1).map(Some).chain([None]);
    steps().zip(ends).map(|(step, next)| match next {
        Some(next) => format!("0:{} {step}", step.midpoint(next)),
        None => format!("0: {step}"),
    })
}

/// Reads `show table`, whose keys are `BACKEND/SERVER/STEP`. A request on a detour is counted when it comes back.
pub(crate) fn parse(table: &str) -> TimedResponses {
    let entry = |line: &str| {
        let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name));
        let (backend, rest) = field("key=")?.split_once('/')?;
        let (server, step) = rest.rsplit_once('/')?;
        let route = BackendId::parse(backend)?.route()?.clone();
        let is_detour = [BUFFER, HANDOVER, ONCE, WAITING_ROOM].contains(&server);
        (!is_detour).then_some(((route, server.to_owned()), step.parse().ok()?, field("conn_cnt=")?.parse().ok()?))
    };
    let mut all = TimedResponses::new();
    for (server, step, count) in table.lines().filter_map(entry) {
        all.entry(server).or_default().insert(step, count);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_slow_responses_show_in_the_high_percentiles() {
        let line = |server, step, count| format!("0x1: key=route:web/{server}/{step} use=0 exp=9 conn_cnt={count}\n");
        let read = |table: String| parse(&table).into_values().collect::<Vec<_>>();
        let before = read(line("web-0:[::1]:80", 2, 1_000));
        let after = read(line("web-0:[::1]:80", 2, 1_094) + &line("web-0:[::1]:80", 2_500, 6) + &line(ONCE, 9, 9));
        let ([before], [after]) = (&before[..], &after[..]) else { panic!("one server") };
        let added = Latencies::between(Some(before), after);
        assert_eq!([50, 94, 95, 100].map(|percent| added.percentile(percent)), ["2 ms", "2 ms", "2.5 s", "2.5 s"]);
        assert_eq!((added.sum_ms(), added.buckets(&[1, 2, 2_499])), (15_188, vec![0, 94, 0]));
        assert_eq!(Latencies::default().percentile(50), "-");
    }

    #[test]
    fn a_time_is_rounded_to_the_nearest_step() {
        let lines = Vec::from_iter(rounding());
        assert_eq!(lines.len(), STEPS);
        assert!(["0:0 0", "0:13 12", "0:530 500", "0: 100000"].iter().all(|line| lines.contains(&(*line).to_owned())));
    }
}
