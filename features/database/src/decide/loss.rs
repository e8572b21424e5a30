//! Notices that a PostgreSQL has lost acknowledged commits, or may have.

use super::history::GenerationId;
use regrow_model::Time;
use serde::{Deserialize, Serialize};
use std::time::Duration;

const REPORTED_FOR: Duration = Duration::from_secs(24 * 3_600);

/// The last event that may have cost acknowledged commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LossReport {
    pub(crate) at: Time,
    pub(crate) cause: LossCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum LossCause {
    /// A primary lacks a part of the log that a quorum had confirmed.
    MissingLog,
    ForcedPromotion,
    /// All members were lost, and the archive's copy is always a little older.
    RestoredFromArchive,
}

/// A position in the write-ahead log up to which a quorum has confirmed all commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConfirmedLog {
    pub(crate) generation: GenerationId,
    pub(crate) timeline: u32,
    pub(crate) position: u64,
}

/// The write-ahead log of a primary.
#[derive(Default, Deserialize)]
pub(crate) struct OwnLog {
    pub(crate) timeline: u32,
    position: u64,
    /// The history file of that timeline: a line `PARENT\tPOSITION\tREASON` for each promotion before it.
    history: Option<String>,
}

impl LossReport {
    pub(crate) fn problem(self, now: Time) -> Option<String> {
        let at = self.at.utc();
        let text = match self.cause {
            LossCause::MissingLog => format!("the primary since {at} lacks commits that may have been acknowledged"),
            LossCause::ForcedPromotion => format!("`regrow db promote` at {at} may have lost acknowledged commits"),
            LossCause::RestoredFromArchive => {
                format!("it was restored from its archive at {at}, and lacks the commits after the archive's last copy")
            }
        };
        (now.since(self.at) < REPORTED_FOR).then_some(text)
    }
}

impl OwnLog {
    pub(crate) fn lacks(&self, confirmed: ConfirmedLog) -> bool {
        if confirmed.timeline == self.timeline {
            return self.position < confirmed.position;
        }
        // Without the file, nothing is known.
        let Some(history) = &self.history else { return confirmed.timeline > self.timeline };
        let end = history.lines().filter_map(promotion).find(|(parent, _)| *parent == confirmed.timeline);
        end.is_none_or(|(_, position)| position < confirmed.position)
    }
}

/// The timeline that it has ended, and the position.
fn promotion(line: &str) -> Option<(u32, u64)> {
    let mut fields = line.split('\t');
    let timeline = fields.next()?.parse().ok()?;
    let (high, low) = fields.next()?.split_once('/')?;
    Some((timeline, u64::from_str_radix(high, 16).ok()? << 32 | u64::from_str_radix(low, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_primary_must_have_all_that_a_quorum_has_confirmed() {
        let history = "1\t0/100\tno recovery target specified\n\n3\t1/200\tno recovery target specified\n";
        let own = OwnLog { timeline: 4, position: 0x1_0000_0300, history: Some(history.to_owned()) };
        for (timeline, position, is_lost) in [
            (1, 0x100, false),
            (1, 0x101, true),
            (2, 0x50, true),
            (3, 0x1_0000_0200, false),
            (3, 0x1_0000_0201, true),
            (4, 0x1_0000_0300, false),
            (4, 0x1_0000_0301, true),
            (5, 0x50, true),
        ] {
            let confirmed = ConfirmedLog { generation: GenerationId(1), timeline, position };
            assert_eq!(own.lacks(confirmed), is_lost, "{timeline} {position:x}");
        }
    }

    #[test]
    fn a_loss_is_reported_for_a_day() {
        let report = LossReport { at: Time(0), cause: LossCause::ForcedPromotion };
        assert!(report.problem(Time(1)).is_some());
        assert_eq!(report.problem(Time(0).after(REPORTED_FOR)), None);
    }
}
