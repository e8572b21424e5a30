//! Reloads the keys of the listeners from the files of `keys/` while the agent runs.
//!
//! **Flow.** The files are checked each second, and at once on SIGHUP. After a change the keys of the listeners and of
//! gossip are read and replaced.
//!
//! **Guarantees.** Files that do not belong together, as in the middle of a rotation, change nothing: the earlier keys
//! stay in use, with one warning. Connections stay open, except for those whose certificate is no longer valid.

use super::gossip::GossipHandle;
use crate::background::Ticker;
use regrow_api::access::Keys;
use regrow_client::exit::Failure;
use regrow_client::keys::{Folder, Stamp};
use tokio::signal::unix::{SignalKind, signal};

/// Looks after the keys.
pub(super) struct TlsReloader {
    folder: Folder,
    keys: Keys,
    seen: Stamp,
    /// The last error about the files, as it was logged.
    wrong: Option<String>,
}

impl TlsReloader {
    /// Reads the files for the first time. From now on no other process of this user may look into this one: it holds
    /// keys.
    pub(super) fn open(folder: Folder) -> Result<TlsReloader, Failure> {
        use rustix::process::{DumpableBehavior, set_dumpable_behavior};
        set_dumpable_behavior(DumpableBehavior::NotDumpable)
            .map_err(|error| Failure::failed(format!("cannot protect this process's memory: {error}")))?;
        // Before the files are read, so that a change meanwhile is seen.
        let seen = folder.stamp();
        let keys = Keys::new(folder.material()?);
        Ok(TlsReloader { folder, keys, seen, wrong: None })
    }

    /// The keys; they change by themselves.
    pub(super) fn keys(&self) -> Keys {
        self.keys.clone()
    }

    /// Looks after them for ever.
    pub(super) async fn run(&mut self, gossip_handle: Option<GossipHandle>, mut ticker: Ticker) {
        let mut asked = match signal(SignalKind::hangup()) {
            Ok(asked) => Some(asked),
            Err(error) => {
                tracing::warn!("cannot handle SIGHUP: {error}");
                None
            }
        };
        loop {
            tokio::select! {
                () = ticker.tick() => {}
                Some(()) = async { match &mut asked { Some(asked) => asked.recv().await, None => None } } => {
                    // Also when nothing seems to have changed.
                    self.seen.clear();
                }
            }
            let stamp = self.folder.stamp();
            if stamp == self.seen {
                continue;
            }
            let rekeyed = match &gossip_handle {
                Some(gossip_handle) => gossip_handle.rekey().await,
                None => Ok(()),
            };
            let exchanged = self.folder.material().map(|material| self.keys.replace(material));
            match exchanged.map_err(|failure| failure.to_string()).and(rekeyed) {
                Ok(()) => {
                    (self.seen, self.wrong) = (stamp, None);
                    tracing::info!("reloaded the keys in {}", self.folder.as_path().display());
                }
                // Said once: it is looked at again, as the other half of a change may be under way.
                Err(why) if self.wrong.as_ref() == Some(&why) => {}
                Err(why) => {
                    tracing::warn!("some keys were not reloaded: {why}");
                    self.wrong = Some(why);
                }
            }
        }
    }
}
