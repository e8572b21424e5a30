//! Collects the files for a backup of the cluster, on a control node.

use super::layout::{CLUSTER, ClusterManifest, KEYS, MANIFEST, MASTER_KEY, STORE, UPLOADS};
use crate::client::folder::{BackupFolder, Scratch, create_private};
use crate::error::{OrderError, cannot};
use crate::order::DataPaths;
use regrow_agent::Agent;
use regrow_agent::access::revoked_tokens;
use regrow_backup_planner::recovery::ClusterSummary;
use regrow_client::keys::{CA, CA_KEY, CA_OLD_KEY, CRL, Folder};
use regrow_client::snapshot_file;
use regrow_encryption::{MasterKeySource, MasterKeys};
use regrow_model::Revision;
use regrow_model::access::Revoked;
use regrow_node::blocking;
use regrow_scheduler::data_slot::DataSource;
use regrow_sys::file::{PRIVATE, if_exists, replace};
use std::fs;
use std::path::Path;

/// The folders of one backup. The collected files are removed when this is dropped.
pub(crate) struct ClusterFiles {
    /// By their paths in the snapshot.
    pub(crate) paths: DataPaths,
    _scratch: Scratch,
}

impl ClusterFiles {
    /// The releases are read after the store, so the backup has the files of all that the store names.
    pub(crate) async fn collect(agent: &Agent, revision: Revision) -> Result<ClusterFiles, OrderError> {
        if agent.is_worker() {
            return Err(OrderError::Agent("a worker has neither the store nor the keys".to_owned()));
        }
        let scratch = BackupFolder::of(agent).scratch()?;
        let top = scratch.path().to_owned();
        create_private(&top.join(KEYS)).map_err(cannot("create", top.join(KEYS)))?;
        save_store(agent, &top.join(STORE), revision).await?;
        let summary = agent.report(|snapshot| ClusterSummary::of(&snapshot.view)).await?;
        let revoked = revoked_tokens(&*agent.store).await.map_err(|error| OrderError::Agent(error.to_string()))?;

        let mut paths = DataPaths::from([(CLUSTER.to_owned(), top.join(CLUSTER))]);
        let uploads = agent.data.join(UPLOADS);
        let found = if_exists(uploads.canonicalize()).map_err(cannot("find", &uploads))?;
        paths.extend(found.map(|path| (UPLOADS.to_owned(), path)));

        let keys = Folder::of(&agent.data);
        let masters = agent.master_keys();
        let written = blocking(move || {
            copy_master_keys(&masters, &top)?;
            write_manifest(&keys, summary, revoked, &top)?;
            copy_authority(&keys, &top)
        });
        written.await.map_err(|error| OrderError::Agent(error.text))??;
        Ok(ClusterFiles { paths, _scratch: scratch })
    }

    pub(crate) fn sources(&self) -> Vec<DataSource> {
        let source =
            |path: &String| DataSource { location: path.clone(), path: path.clone(), must_exist: true, user: None };
        self.paths.keys().map(source).collect()
    }
}

async fn save_store(agent: &Agent, file: &Path, revision: Revision) -> Result<(), OrderError> {
    let failed = |why: String| OrderError::System { action: "save a snapshot of the store".to_owned(), why };
    let saved = snapshot_file::save(&*agent.store, file, &file.with_extension("part"), PRIVATE, |_, _| {}).await;
    let saved = saved.map_err(|error| failed(error.to_string()))?;
    if saved.revision.0 < revision.0 {
        return Err(failed("its member lags behind the others".to_owned()));
    }
    Ok(())
}

/// Keys from a command or a credential are meant to stay off the disks.
fn copy_master_keys(masters: &MasterKeys, top: &Path) -> Result<(), OrderError> {
    if !matches!(masters.source(), MasterKeySource::File(_)) {
        return Ok(());
    }
    let copy = MasterKeys::new(MasterKeySource::File(top.join(MASTER_KEY)));
    masters.read().and_then(|keys| copy.prepend(&keys, "from a backup")).map_err(cannot("copy", "the master key"))
}

fn write_manifest(
    keys: &Folder,
    cluster: ClusterSummary,
    revoked_tokens: Vec<(String, Revoked)>,
    top: &Path,
) -> Result<(), OrderError> {
    let authority = keys.read_if_there(CA).map_err(|failure| OrderError::Agent(failure.to_string()))?;
    let manifest = ClusterManifest {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        authority: authority.unwrap_or_default(),
        has_authority_key: keys.path(CA_KEY).exists(),
        cluster,
        revoked_tokens,
    };
    let text = serde_json::to_vec(&manifest).expect("a manifest always serialises");
    replace(&top.join(MANIFEST), &text, PRIVATE).map_err(cannot("write", top.join(MANIFEST)))
}

fn copy_authority(keys: &Folder, top: &Path) -> Result<(), OrderError> {
    for file in [CA, CA_KEY, CA_OLD_KEY, CRL] {
        let copied = fs::copy(keys.path(file), top.join(KEYS).join(file));
        if_exists(copied).map_err(cannot("copy", keys.path(file)))?;
    }
    Ok(())
}
