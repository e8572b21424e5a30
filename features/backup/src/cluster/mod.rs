//! The backup of the cluster itself. A control node `collect`s its files, and a new machine `read`s them.
//!
//! ```text
//! cluster/manifest.json   see [`ClusterManifest`]
//! cluster/store.db        a snapshot, as from `regrow store snapshot`
//! cluster/master.key      if the node reads it from a file
//! cluster/keys/           the certificate authority, if the node has its key
//! uploads/                the files of the apps' releases
//! ```

#[cfg(feature = "agent")]
pub(crate) mod collect;
mod layout;
#[cfg(feature = "agent")]
mod read;
mod search;

#[cfg(feature = "agent")]
pub(crate) use layout::generation_tag;
pub use layout::{ClusterManifest, KEYS, MASTER_KEY, STORE, UPLOADS};
pub use search::{BackupSearch, BackupSource, ClusterSnapshot};
