//! Counts the changes in the budget's window, in a record whose size does not depend on the size of a change.

use regrow_model::observed::Governor;
use regrow_model::spec::Budget;
use regrow_model::{Name, Time, View};
use std::collections::BTreeMap;

/// A budget of up to so many changes records the time of each.
const EXACT_CHANGES_MAX: u32 = 128;

/// A larger budget has one batch for each of so many parts of its window. A batch expires with its last change, so
/// the limit always holds, and a change waits at most one part too long.
const BATCHES: u128 = 16;

/// The number of changes at each time of the current window.
pub(super) struct SpentBudget(BTreeMap<Time, u32>);

impl SpentBudget {
    /// The sum of some records.
    pub(super) fn of<'a>(records: impl IntoIterator<Item = &'a Governor>, budget: &Budget, now: Time) -> SpentBudget {
        let mut counts = BTreeMap::new();
        for (at, count) in records.into_iter().flat_map(changes).filter(|(at, _)| at.after(budget.per.0) > now) {
            *counts.entry(at).or_default() += count;
        }
        SpentBudget(counts)
    }

    pub(super) fn add(&mut self, now: Time) {
        *self.0.entry(now).or_default() += 1;
    }

    /// The time at which the budget allows another change; `None` if it does now.
    pub(super) fn used_up_until(&self, budget: &Budget) -> Option<Time> {
        let mut total = 0;
        for (at, count) in self.0.iter().rev() {
            total += count;
            if total >= budget.changes {
                return Some(at.after(budget.per.0));
            }
        }
        None
    }

    pub(super) fn record(&self, budget: &Budget) -> Governor {
        if budget.changes <= EXACT_CHANGES_MAX {
            let times = self.0.iter().flat_map(|(at, count)| std::iter::repeat_n(*at, *count as usize));
            return Governor { spent: times.collect(), batches: Vec::new() };
        }
        let part_ms = budget.per.0.as_millis().div_ceil(BATCHES).max(1);
        let mut batches = BTreeMap::<u128, (Time, u32)>::new();
        for (at, count) in &self.0 {
            let (last, total) = batches.entry(u128::from(at.0) / part_ms).or_default();
            *last = *at;
            *total += count;
        }
        Governor { spent: Vec::new(), batches: batches.into_values().collect() }
    }
}

/// The time until which a group's changes count against a budget that other groups share.
pub(crate) fn shared_until(view: &View, group: &Name) -> Option<Time> {
    let budget = &view.cluster.as_ref()?.governor.budget;
    let (last, _) = changes(view.governor.get(group)?).max()?;
    budget.is_shared().then(|| last.after(budget.per.0))
}

fn changes(record: &Governor) -> impl Iterator<Item = (Time, u32)> {
    record.spent.iter().map(|at| (*at, 1)).chain(record.batches.iter().copied())
}
