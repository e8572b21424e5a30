//! The progress of all watches of a stream.

use std::collections::BTreeSet;

use regrow_store::Revision;

/// A request for the progress of all watches of a stream. The response is the lowest revision that they report, when
/// the last one has reported: everything up to it has been sent. A request during another one replaces it, and both get
/// one response.
#[derive(Default)]
pub(super) struct Progress {
    waiting: BTreeSet<i64>,
    lowest: Option<Revision>,
}

impl Progress {
    /// Asks these watches.
    pub(super) fn begin(&mut self, watches: impl Iterator<Item = i64>) {
        *self = Self { waiting: watches.collect(), lowest: None };
    }

    /// Whether the response still waits for this watch.
    pub(super) fn awaits(&self, watch: i64) -> bool {
        self.waiting.contains(&watch)
    }

    /// A watch reports its revision. `None`: it was not asked; `Some(Some(_))`: it was the last one.
    pub(super) fn tell(&mut self, watch: i64, revision: Revision) -> Option<Option<Revision>> {
        self.waiting.remove(&watch).then(|| {
            self.lowest = Some(self.lowest.map_or(revision, |lowest| lowest.min(revision)));
            self.answered()
        })
    }

    /// A watch has ended. Returns the response if all others have reported.
    pub(super) fn forget(&mut self, watch: i64) -> Option<Revision> {
        self.waiting.remove(&watch).then(|| self.answered()).flatten()
    }

    fn answered(&self) -> Option<Revision> {
        if self.waiting.is_empty() { self.lowest } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The response is the lowest revision. There is one, when the last watch has reported or ended.
    #[test]
    fn the_last_watch_answers_for_all() {
        let mut progress = Progress::default();
        assert_eq!(progress.tell(1, Revision(5)), None, "nobody asked");
        progress.begin([1, 2, 3].into_iter());
        assert_eq!(progress.tell(1, Revision(9)), Some(None));
        assert_eq!(progress.tell(1, Revision(10)), None, "told already");
        assert_eq!(progress.tell(3, Revision(7)), Some(None));
        assert_eq!(progress.forget(2), Some(Revision(7)));
        assert_eq!(progress.forget(2), None);
        progress.begin([4].into_iter());
        assert_eq!(progress.tell(4, Revision(11)), Some(Some(Revision(11))));
    }
}
