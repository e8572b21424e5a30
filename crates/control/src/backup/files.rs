//! Where a node's backups are, and what their names say.

use regrow_model::{Name, Time, desired, spec};
use regrow_render::absolute;

/// What every name begins with.
const PREFIX: &str = "regrow-";

/// Length of the time in a name: `2026-12-23T07-00-00Z`.
const TIME_LENGTH: usize = 20;

/// Where and how a node writes its next backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The folder's absolute path.
    pub folder: String,
    /// Backups of this node that may be there afterwards, the new one included.
    pub keep: usize,
    /// What the names of this node's files end with. Several nodes may share a folder, and so may several clusters.
    owner: String,
}

impl Order {
    pub(super) fn new(cluster: &desired::Cluster, backup: &spec::Backup, node: &Name) -> Order {
        Order {
            folder: absolute(&cluster.root, &backup.to),
            keep: backup.keep as usize,
            // A dot can be in neither name.
            owner: format!(".{}.{node}.db", cluster.name),
        }
    }

    /// The name of a backup that was begun `at` this time: `regrow-2026-12-23T07-00-00Z.shop.n1.db`. Names sort by time.
    pub fn file_name(&self, at: Time) -> String {
        format!("{PREFIX}{}{}", at.utc().replace(':', "-"), self.owner)
    }

    /// The name of the file while it is written. There is one, so that a crash leaves one at most.
    pub fn part_name(&self) -> String {
        format!("{PREFIX}unfinished{}.part", self.owner)
    }

    /// Those of a folder's files that are to be deleted after `written`: the oldest of this node's own backups.
    pub fn surplus(&self, names: impl IntoIterator<Item = String>, written: &str) -> Vec<String> {
        let mut older: Vec<String> =
            names.into_iter().filter(|name| self.is_own(name) && name.as_str() != written).collect();
        // Those that seem to be newer are from before the clock was set back: they would stay for ever.
        older.sort_by(|a, b| (a.as_str() <= written, a).cmp(&(b.as_str() <= written, b)));
        // Even if the clock was set back, and the new file's name sorts before all others.
        older.truncate((older.len() + 1).saturating_sub(self.keep));
        older
    }

    fn is_own(&self, name: &str) -> bool {
        let time = name.strip_circumfix(PREFIX, self.owner.as_str());
        time.is_some_and(|time| {
            let pattern = "0000-00-00T00-00-00Z".bytes();
            let fits = |(byte, wanted): (u8, u8)| if wanted == b'0' { byte.is_ascii_digit() } else { byte == wanted };
            time.len() == TIME_LENGTH && time.bytes().zip(pattern).all(fits)
        })
    }
}
