//! The watermarks of a feed on the target. A snapshot counts as loaded up to a place only if the watermark written after it is still there.

use std::sync::Arc;
use std::time::Duration;

use super::client::{ReliableClient, Watermark};
use super::error::MigrateError;
use super::options::Shared;

/// Writes and reads the watermarks of a feed.
#[derive(Debug)]
pub(super) struct Watermarks {
    /// Writes them.
    pub client: ReliableClient,
    last: Watermark,
    changes: u64,
}

/// The name of a feed's watermarks.
pub(super) fn watermark_name(feed: usize) -> String {
    format!("w{feed}")
}

impl Watermarks {
    /// `number`: of the last watermark that is remembered; 0: there was none.
    pub(super) fn new(shared: &Shared, feed: usize, number: u64) -> Self {
        let who = Arc::new(shared.to_target(&format!("begin{feed}")));
        Self { client: shared.client(&who), last: Watermark { name: watermark_name(feed), number }, changes: 0 }
    }

    /// Whether a master has been replaced.
    pub(super) fn server_changed(&self) -> bool {
        self.client.changes() != self.changes
    }

    /// Of the last watermark.
    pub(super) fn number(&self) -> u64 {
        self.last.number
    }

    /// Whether every master has the last watermark, and so all that was there before it.
    pub(super) async fn is_kept(&mut self) -> Result<bool, MigrateError> {
        let found = self.client.last_watermark(&self.last.name).await?;
        self.changes = self.client.changes();
        Ok(found >= self.last.number)
    }

    /// Writes the next watermark, if all masters take it now.
    pub(super) async fn next(&mut self, within: Duration) -> bool {
        let watermark = Watermark { name: self.last.name.clone(), number: self.last.number + 1 };
        let good = self.client.confirmed(within, Some(&watermark)).await && self.client.changes() == self.changes;
        if good {
            self.last = watermark;
        }
        good
    }

    /// The same, and waits for it. False: a master has been replaced.
    pub(super) async fn last(&mut self, within: Duration) -> Result<bool, MigrateError> {
        let watermark = Watermark { name: self.last.name.clone(), number: self.last.number + 1 };
        self.client.confirm(within, Some(&watermark)).await?;
        let good = self.client.changes() == self.changes;
        if good {
            self.last = watermark;
        }
        Ok(good)
    }
}
