//! The folder `restoring` in the data folder, in which a backup of a lost cluster becomes a store and keys.
//!
//! Nothing outside it changes until all is ready, so a wrong key or a damaged backup leaves the machine as it was.

use super::local::{LocalMachine, RESTORING, cannot};
use crate::wire::ClusterRestore;
use regrow_agent::{access, issued, migration};
use regrow_backup::cluster::{ClusterSnapshot, KEYS, MASTER_KEY, STORE, UPLOADS};
use regrow_backup_planner::recovery;
use regrow_client::exit::Failure;
use regrow_client::keys::{self, Authority, CA, CA_KEY, CA_OLD_KEY, CRL, CertificateRequest, Folder};
use regrow_client::restored_store;
use regrow_client::store_target::failed;
use regrow_encryption::{Key as MasterKey, MasterKeySource, MasterKeys};
use regrow_model::key::{AGENTS, Change, LEADER, ROOT, Record};
use regrow_model::{Key, Revision, View};
use regrow_store::backup::Checksum;
use regrow_store::{DeleteRangeRequest, Engine, PutRequest, RangeRequest, Store};
use regrow_sys::file::{self, if_exists};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// It names the backup that the data folder's store comes from. From then on, that store is not in use by anybody else.
const ORIGIN: &str = "restored-from.json";

pub(crate) struct RestoredFiles<'a> {
    machine: &'a LocalMachine,
    request: &'a ClusterRestore,
    folder: PathBuf,
}

/// The backup that a data folder was restored from, or was being restored from.
#[derive(Serialize, Deserialize)]
pub(crate) struct RestoredFrom {
    pub(crate) target: String,
    pub(crate) backup: ClusterSnapshot,
}

impl RestoredFrom {
    pub(crate) fn of(data: &Path) -> Result<Option<RestoredFrom>, Failure> {
        let path = data.join(ORIGIN);
        let text = if_exists(fs::read(&path)).map_err(cannot("read", &path))?;
        let parsed = text.map(|text| serde_json::from_slice(&text)).transpose();
        parsed.map_err(Into::into).map_err(cannot("read", &path))
    }
}

impl<'a> RestoredFiles<'a> {
    pub(crate) async fn unpack(
        machine: &'a LocalMachine,
        request: &'a ClusterRestore,
    ) -> Result<RestoredFiles<'a>, Failure> {
        let files = RestoredFiles { machine, request, folder: machine.data.join(RESTORING) };
        request.source.unpack(&machine.data, &request.backup, &files.folder).await?;
        Ok(files)
    }

    /// Empty: the cluster did not read its master key from a file.
    pub(crate) fn master_keys(&self) -> Result<Vec<MasterKey>, Failure> {
        self.own_master_keys().map_or(Ok(Vec::new()), |masters| masters.read().map_err(Failure::failed))
    }

    /// Creates the store, and the keys of the first node in the machine's staging folder.
    pub(crate) async fn prepare(&self, node: &CertificateRequest) -> Result<(), Failure> {
        let masters = self.own_master_keys().unwrap_or_else(|| self.machine.master_keys());
        let locked = |error: &dyn std::fmt::Display| {
            let hint =
                "if the cluster had `master-key` in its settings, give each machine the same in /etc/regrow/agent.yaml";
            Failure::failed(format!("cannot restore the store with its secrets: {error}")).with_hint(hint)
        };
        let store = self.folder.join("store");
        restored_store::create(&self.folder.join(STORE), &store, Checksum::Required, &masters)
            .map_err(|error| locked(&error))?;
        let engine = restored_store::open(&store, &masters).await.map_err(failed)?;
        if let Some(error) = restored_store::secrets_error(&engine, &masters).await.map_err(failed)? {
            return Err(locked(&error));
        }
        let generation = self.request.source.next_generation(&self.machine.data, &self.request.backup).await?;
        migration::migrate(&engine).await.map_err(failed)?;
        forget_machines(&engine, self.request, generation).await?;
        let as_store: Arc<dyn Store> = Arc::new(engine.clone());
        for (id, revoked) in &self.request.revoked_tokens {
            access::revoke_again(&as_store, id, revoked).await.map_err(failed)?;
        }
        self.create_keys(node)?;
        issued::retire_nodes(&engine, &self.machine.staging).await.map_err(Failure::failed)?;
        engine.close();
        Ok(())
    }

    /// Notes their origin, and returns the folders that are to move into the data folder.
    pub(crate) fn hand_over(&self) -> Result<Vec<PathBuf>, Failure> {
        let synced = File::open(&self.folder).and_then(|folder| Ok(rustix::fs::syncfs(folder)?));
        synced.map_err(cannot("sync", &self.folder))?;
        let origin = self.machine.data.join(ORIGIN);
        let note =
            RestoredFrom { target: self.request.source.location.target.clone(), backup: self.request.backup.clone() };
        let text = serde_json::to_vec(&note).expect("texts always serialise");
        file::replace(&origin, &text, file::PRIVATE).map_err(cannot("write", &origin))?;
        let folders = [UPLOADS, "store"].map(|name| self.folder.join(name));
        Ok(folders.into_iter().filter(|folder| folder.exists()).collect())
    }

    fn own_master_keys(&self) -> Option<MasterKeys> {
        let file = self.folder.join(MASTER_KEY);
        file.exists().then(|| MasterKeys::new(MasterKeySource::File(file)))
    }

    /// Without the key of the old authority, the cluster gets a new one.
    fn create_keys(&self, node: &CertificateRequest) -> Result<(), Failure> {
        let old = Folder::at(self.folder.join(KEYS));
        let new = &self.machine.staging;
        if_exists(fs::remove_dir_all(new.as_path())).map_err(cannot("remove", new.as_path()))?;
        new.create()?;
        if !old.path(CA_KEY).exists() {
            return keys::found(new, node).map(drop);
        }
        for file in [CA, CA_KEY, CA_OLD_KEY, CRL] {
            if let Some(text) = old.read_if_there(file)? {
                new.write(file, &text)?;
            }
        }
        keys::create_node_keys(new, &Authority::open(new)?, node).map(drop)
    }
}

async fn forget_machines(engine: &Engine, request: &ClusterRestore, generation: u32) -> Result<(), Failure> {
    let (view, keys) = read_records(engine).await?;
    let summary = &request.backup.manifest.cluster;
    for mut change in recovery::changes(view, keys, summary, &request.source.location, generation) {
        if let (Change::Put(Record::Cluster(cluster)), Some(name)) = (&mut change, &request.new_name) {
            cluster.name = name.clone();
            cluster.is_drill = true;
        }
        let key = change.key().to_string();
        match change {
            Change::Put(record) => engine.put(PutRequest::new(key, record.to_json())).await.map(drop),
            Change::Delete(_) => engine.delete_range(DeleteRangeRequest::key(key)).await.map(drop),
        }
        .map_err(failed)?;
    }
    // Otherwise the first agent would wait for the leases of the old ones.
    for claims in [DeleteRangeRequest::key(LEADER), DeleteRangeRequest::prefix(AGENTS)] {
        engine.delete_range(claims).await.map_err(failed)?;
    }
    Ok(())
}

/// The files and the output of jobs are no records, and can be large.
async fn read_records(engine: &Engine) -> Result<(View, Vec<Key>), Failure> {
    let listed = engine.range(RangeRequest { keys_only: true, ..RangeRequest::prefix(ROOT) }).await.map_err(failed)?;
    let keys = listed.kvs.iter().filter_map(|found| Key::parse(&String::from_utf8_lossy(&found.key)));
    let keys = Vec::from_iter(keys.filter(|key| !matches!(key, Key::Event(_))));
    let mut view = View::default();
    for key in keys.iter().map(Key::to_string) {
        let Some(found) = engine.range(RangeRequest::key(key.clone())).await.map_err(failed)?.kvs.pop() else {
            continue;
        };
        // The view lists such a record as unknown.
        let _ = view.apply(&key, Some(&found.value), Revision(found.mod_revision.0));
    }
    if !regrow_model::format::is_current(&view) {
        return Err(Failure::failed("a later release of Regrow has made this backup").with_hint("use that release"));
    }
    match view.unknown.keys().next() {
        Some(key) => Err(Failure::failed(format!("this release of Regrow cannot read the record {key} in the backup"))
            .with_hint("use the release of the lost cluster, or a later one")),
        None => Ok((view, keys)),
    }
}
