//! How long a node keeps the files of releases that nothing uses.

use regrow_model::Digest;
use std::time::Duration;

/// Files that were used within this time always stay: an upload may be on its way, or another agent on this machine
/// may need them. Agents mark the trees that they need every 10 s.
pub(crate) const GRACE: Duration = Duration::from_secs(30);

/// Limits for unused trees.
#[derive(Clone, Copy)]
pub(crate) struct Retention {
    /// So many of the last used ones stay, whatever their age.
    count_min: usize,
    count_max: usize,
    age_max: Duration,
}

impl Retention {
    /// For the checkouts of a deploy. A queued job may still need one.
    pub(crate) const CHECKOUTS: Retention =
        Retention { count_min: 5, count_max: 10, age_max: Duration::from_secs(3_600) };
    /// For uploads. A deploy that has failed or was interrupted need not send its files again.
    pub(crate) const UPLOADS: Retention =
        Retention { count_min: 0, count_max: 4, age_max: Duration::from_secs(6 * 3_600) };
    /// For the uploads of an app that the store does not know. They may be the only copy of its releases, and the store
    /// may be about to be restored.
    pub(crate) const UNKNOWN_APP: Retention =
        Retention { count_min: 0, count_max: usize::MAX, age_max: Duration::from_secs(7 * 24 * 3_600) };
    /// For a deploy that is gone.
    pub(crate) const NONE: Retention = Retention { count_min: 0, count_max: 0, age_max: Duration::ZERO };

    /// The trees to remove. `unused` has each with the time since its last use.
    pub(crate) fn expired(self, mut unused: Vec<(Duration, Digest)>) -> Vec<Digest> {
        unused.sort();
        let expired = unused
            .into_iter()
            .enumerate()
            .skip(self.count_min)
            .filter(|&(place, (age, _))| age > GRACE && (place >= self.count_max || age > self.age_max));
        expired.map(|(_, (_, id))| id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_trees_expire_by_count_and_by_age() {
        for (retention, seconds_apart, kept) in [
            (Retention::CHECKOUTS, 1, 20),
            (Retention::CHECKOUTS, 60, 10),
            (Retention::CHECKOUTS, 500, 7),
            (Retention::CHECKOUTS, 30_000, 5),
            (Retention::UPLOADS, 60, 4),
            (Retention::UPLOADS, 30_000, 0),
            (Retention::UNKNOWN_APP, 30_000, 20),
            (Retention::NONE, 20, 1),
        ] {
            let tree = |number: u64| (Duration::from_secs(number * seconds_apart), Digest::of_json(&number));
            let expected: Vec<Digest> = (kept + 1..=20).map(|number| tree(number).1).collect();
            assert_eq!(retention.expired((1..=20).rev().map(tree).collect()), expected, "{seconds_apart} s");
        }
    }
}
