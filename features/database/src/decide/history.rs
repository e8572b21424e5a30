//! The generations of a PostgreSQL's data. Each is a folder on the nodes, a cluster of Patroni and a stanza of pgBackRest.

use regrow_model::{InstanceId, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// The backups of a generation stay for so long after its end.
const BACKUPS_KEPT: Duration = Duration::from_secs(14 * 24 * 3_600);
/// The history is one key, so it forgets the oldest periods that have no data any more.
const PERIODS_MAX: usize = 100;

/// A random number, so that no two attempts share a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct GenerationId(pub(crate) u32);

/// The time in which one generation served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServingPeriod {
    pub(crate) id: GenerationId,
    /// The major version of its data.
    pub(crate) version: u32,
    pub(crate) since: Time,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct History {
    /// Grows with each change. A member with a higher one has seen what a restored store has forgotten.
    pub(crate) serial: u64,
    pub(crate) current: ServingPeriod,
    /// The oldest first.
    pub(crate) earlier: Vec<ServingPeriod>,
    /// The generations that the members delete, or have lost.
    pub(crate) discarded: BTreeSet<GenerationId>,
    /// No member has the current generation, so it is restored from the archive.
    #[serde(default)]
    pub(crate) is_lost: bool,
}

/// Work on a copy of the data that is under way, such as a restore. It ends with its lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Operation {
    /// That of the generation which it prepares.
    pub(crate) id: GenerationId,
    /// As `an import`.
    pub(crate) title: String,
    /// It runs on the node of this member.
    pub(crate) instance: InstanceId,
    pub(crate) stage: OperationStage,
}

/// The members that an operation needs to have stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum OperationStage {
    Serving,
    /// They stop first, so that none takes over.
    ReplicasStopped,
    AllStopped,
}

impl History {
    /// The history after a switch to `next`.
    pub(crate) fn after(before: Option<&History>, next: ServingPeriod) -> History {
        let Some(before) = before else {
            return History {
                serial: 1,
                current: next,
                earlier: Vec::new(),
                discarded: BTreeSet::new(),
                is_lost: false,
            };
        };
        let mut history = if before.is_lost { before.pruned() } else { before.clone() };
        if before.is_lost {
            history.discarded.insert(before.current.id);
        }
        history.earlier.push(before.current);
        if history.earlier.len() > PERIODS_MAX && history.discarded.contains(&history.earlier[0].id) {
            history.earlier.remove(0);
        }
        History { serial: before.serial + 1, current: next, is_lost: false, ..history }
    }

    /// The history in which only the current generation is on the nodes.
    pub(crate) fn pruned(&self) -> History {
        History {
            serial: self.serial + 1,
            discarded: self.former().chain(self.discarded.clone()).collect(),
            ..self.clone()
        }
    }

    /// The other generations that are still on the nodes.
    pub(crate) fn former(&self) -> impl Iterator<Item = GenerationId> {
        let ids = BTreeSet::from_iter(self.earlier.iter().map(|period| period.id));
        ids.into_iter().filter(|id| *id != self.current.id && !self.discarded.contains(id))
    }

    /// The period before the current one, if its data is still on the nodes.
    pub(crate) fn previous(&self) -> Option<ServingPeriod> {
        self.earlier.last().copied().filter(|period| !self.discarded.contains(&period.id))
    }

    /// The time of the last switch, if [`History::previous`] is a way back.
    pub(crate) fn switched_at(&self) -> Option<Time> {
        self.previous().map(|_| self.current.since)
    }

    /// The newest first.
    pub(crate) fn periods(&self) -> impl Iterator<Item = ServingPeriod> {
        std::iter::once(self.current).chain(self.earlier.iter().rev().copied())
    }

    /// The period that contains a moment.
    pub(crate) fn at(&self, moment: Time) -> Option<ServingPeriod> {
        self.periods().find(|period| period.since <= moment)
    }

    /// The generations whose backups are no longer needed.
    pub(crate) fn expired(&self, now: Time) -> BTreeSet<GenerationId> {
        let needed = self.at(Time(now.0.saturating_sub(BACKUPS_KEPT.as_millis() as u64)));
        let Some(oldest_needed) = needed else { return BTreeSet::new() };
        let (kept, old): (Vec<_>, Vec<_>) = self.periods().partition(|period| period.since >= oldest_needed.since);
        old.iter().map(|period| period.id).filter(|id| kept.iter().all(|period| period.id != *id)).collect()
    }
}

impl Operation {
    pub(crate) fn stops(&self, member: &InstanceId) -> bool {
        match self.stage {
            OperationStage::Serving => false,
            OperationStage::ReplicasStopped => *member != self.instance,
            OperationStage::AllStopped => true,
        }
    }
}

impl fmt::Display for GenerationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "generation-{:08x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 3_600 * 1_000;

    /// Each period as its id and its first day.
    fn history(periods: &[(u32, u64)]) -> History {
        let periods = periods.iter().map(|(id, day)| ServingPeriod {
            id: GenerationId(*id),
            version: 17,
            since: Time(day * DAY),
        });
        periods.fold(None, |before, next| Some(History::after(before.as_ref(), next))).expect("a period")
    }

    fn numbers(ids: impl IntoIterator<Item = GenerationId>) -> Vec<u32> {
        ids.into_iter().map(|id| id.0).collect()
    }

    #[test]
    fn a_moment_belongs_to_the_generation_that_served_then() {
        let history = history(&[(1, 10), (2, 20), (1, 30)]);
        let found = [5, 10, 25, 35].map(|day| history.at(Time(day * DAY)).map(|period| period.id.0));
        assert_eq!(found, [None, Some(1), Some(2), Some(1)]);
        assert_eq!(numbers(history.former()), [2]);
    }

    #[test]
    fn backups_stay_for_two_weeks_after_their_generation_has_ended() {
        let history = history(&[(1, 10), (2, 20), (3, 21), (1, 40)]);
        assert_eq!(numbers(history.expired(Time(34 * DAY))), [0_u32; 0]);
        assert_eq!(numbers(history.expired(Time(41 * DAY))), [2]);
        assert_eq!(numbers(history.expired(Time(60 * DAY))), [2, 3]);
    }

    #[test]
    fn neither_pruned_nor_lost_data_is_a_way_back() {
        let restored = history(&[(1, 10), (2, 20)]);
        assert_eq!(restored.previous().map(|period| period.id.0), Some(1));
        assert_eq!(restored.switched_at(), Some(Time(20 * DAY)));
        assert_eq!(restored.pruned().previous(), None);
        assert_eq!(restored.pruned().switched_at(), None);
        assert_eq!(numbers(restored.pruned().discarded), [1]);

        let next = ServingPeriod { id: GenerationId(3), version: 17, since: Time(30 * DAY) };
        let recovered = History::after(Some(&History { is_lost: true, ..restored }), next);
        assert_eq!((recovered.previous(), recovered.former().count(), recovered.serial), (None, 0, 3));
    }
}
