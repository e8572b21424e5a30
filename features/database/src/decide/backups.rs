//! The backups in the archive of a PostgreSQL, and those from which a restore starts.

use super::history::{GenerationId, History, ServingPeriod};
use regrow_model::Time;

/// A backup that fails is passed over, because an earlier one and the write-ahead log give the same data.
const BACKUPS_TRIED: usize = 3;

/// A backup in the archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Backup {
    /// pgBackRest's name for it.
    pub(crate) label: String,
    pub(crate) is_full: bool,
    pub(crate) began: Time,
    pub(crate) ended: Time,
    /// The name of the first segment of the write-ahead log that it needs.
    pub(crate) first_segment: String,
    /// The primary had pages with wrong checksums, and so has this backup.
    pub(crate) has_damaged_pages: bool,
}

/// The backups of one generation.
#[derive(Default)]
pub(crate) struct Stanza {
    pub(crate) name: String,
    /// The oldest first.
    pub(crate) backups: Vec<Backup>,
    /// The name of the newest segment of the write-ahead log.
    pub(crate) last_segment: Option<String>,
}

/// Where the data of a moment comes from.
pub(crate) struct RestorePlan<'a> {
    pub(crate) period: ServingPeriod,
    pub(crate) stanza: &'a Stanza,
    /// In the order in which they are tried.
    pub(crate) backups: Vec<&'a Backup>,
}

impl Stanza {
    pub(crate) fn find(all: &[Stanza], id: GenerationId) -> Option<&Stanza> {
        all.iter().find(|stanza| stanza.name == id.to_string())
    }

    /// Whether the archive has a later segment than this one, on any timeline.
    pub(crate) fn goes_beyond(&self, segment: &str) -> bool {
        self.last_segment.as_ref().is_some_and(|last| position(last) > position(segment))
    }
}

impl<'a> RestorePlan<'a> {
    /// For a moment, or else for the last commit in the archive. `None`: there is no backup for it.
    pub(crate) fn of(history: &History, stanzas: &'a [Stanza], at: Option<Time>) -> Option<RestorePlan<'a>> {
        let plan_in = |period: ServingPeriod| {
            let stanza = Stanza::find(stanzas, period.id)?;
            let is_early_enough = |backup: &&Backup| at.is_none_or(|moment| backup.ended <= moment);
            let newest_first = stanza.backups.iter().rev().filter(is_early_enough);
            let (damaged, sound): (Vec<_>, Vec<_>) = newest_first.partition(|backup| backup.has_damaged_pages);
            let last_resort = damaged.first().copied();
            // Another differential backup would share the files of its full one.
            let earlier_full = sound.iter().skip(1).filter(|backup| backup.is_full);
            let preferred = sound.first().into_iter().chain(earlier_full).copied();
            let backups = Vec::from_iter(preferred.take(BACKUPS_TRIED).chain(last_resort));
            (!backups.is_empty()).then_some(RestorePlan { period, stanza, backups })
        };
        match at {
            Some(moment) => history.at(moment).and_then(plan_in),
            // The copy of the archive can be older than that of the history.
            None if history.is_lost => history.periods().find_map(plan_in),
            None => plan_in(history.current),
        }
    }
}

/// The name of a segment without its timeline.
fn position(segment: &str) -> &str {
    const TIMELINE_DIGITS: usize = 8;
    segment.get(TIMELINE_DIGITS..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generation 1 serves from the time 10 on, and generation 2 from 100 on.
    fn history() -> History {
        let period = |id, since| ServingPeriod { id: GenerationId(id), version: 17, since: Time(since) };
        History::after(Some(&History::after(None, period(1, 10))), period(2, 100))
    }

    fn stanza(id: u32, ends: &[u64]) -> Stanza {
        let backup = |end: &u64| Backup { is_full: true, ended: Time(*end), ..Backup::default() };
        Stanza { name: GenerationId(id).to_string(), backups: ends.iter().map(backup).collect(), last_segment: None }
    }

    fn tried(history: &History, stanzas: &[Stanza], at: Option<u64>) -> Option<Vec<u64>> {
        let plan = RestorePlan::of(history, stanzas, at.map(Time))?;
        Some(plan.backups.iter().map(|backup| backup.ended.0).collect())
    }

    #[test]
    fn a_moment_comes_from_the_newest_earlier_backups_of_its_own_generation() {
        let stanzas = [stanza(1, &[20, 30, 40, 50]), stanza(2, &[110])];
        assert_eq!(tried(&history(), &stanzas, Some(35)), Some(vec![30, 20]));
        assert_eq!(tried(&history(), &stanzas, Some(99)), Some(vec![50, 40, 30]));
        assert_eq!(tried(&history(), &stanzas, Some(105)), None);
        assert_eq!(tried(&history(), &stanzas, None), Some(vec![110]));
    }

    #[test]
    fn after_the_newest_backup_only_full_ones_are_tried() {
        let mut stanzas = [stanza(2, &[110, 120, 130, 140])];
        stanzas[0].backups[2..].iter_mut().for_each(|backup| backup.is_full = false);
        assert_eq!(tried(&history(), &stanzas, None), Some(vec![140, 120, 110]));
    }

    #[test]
    fn a_backup_with_damaged_pages_comes_last() {
        let mut stanzas = [stanza(2, &[110, 120, 130])];
        stanzas[0].backups[1..].iter_mut().for_each(|backup| backup.has_damaged_pages = true);
        assert_eq!(tried(&history(), &stanzas, None), Some(vec![110, 130]));
    }

    #[test]
    fn only_a_lost_database_takes_an_earlier_generation_for_the_latest() {
        let stanzas = [stanza(1, &[20]), stanza(2, &[])];
        assert_eq!(tried(&history(), &stanzas, None), None);
        assert_eq!(tried(&History { is_lost: true, ..history() }, &stanzas, None), Some(vec![20]));
    }

    #[test]
    fn a_replay_that_ends_before_the_last_segment_has_met_a_gap() {
        let stanza = Stanza { last_segment: Some("000000020000000000000009".to_owned()), ..Stanza::default() };
        assert!(stanza.goes_beyond("000000030000000000000008"));
        assert!(!stanza.goes_beyond("000000010000000000000009"));
    }
}
