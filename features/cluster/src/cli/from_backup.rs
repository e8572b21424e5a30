//! `regrow node find-backup` and `regrow node init-from-backup`, which `cluster restore` runs on a new machine.
//!
//! Both read their request as JSON from standard input, because it has secrets.

use super::join::{NodeFlags, finish, first_certificate};
use crate::client::restored::{RestoredFiles, RestoredFrom};
use crate::wire::{ClusterRestore, LostCluster};
use clap::Args;
use futures_util::future::join_all;
use regrow_backup::cluster::{BackupSearch, BackupSource, ClusterManifest, ClusterSnapshot};
use regrow_client::connection::Client;
use regrow_client::credentials::{Access, SYSTEM_DATA};
use regrow_client::exit::{Code, Failure, print_json};
use regrow_client::keys::Folder;
use regrow_client::target::Target;
use regrow_model::Name;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

const PROBE_TIME_MAX: Duration = Duration::from_secs(3);

/// Print the newest backup of a cluster, for `cluster restore`
#[derive(Args)]
pub struct FindBackup {}

/// Make this machine the first node of a restored cluster, for `cluster restore`
#[derive(Args)]
pub struct InitFromBackup {
    #[command(flatten)]
    node: NodeFlags,
}

impl FindBackup {
    /// A node prints the backup that it was restored from: by now the newest one can be that of its own cluster.
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let source: BackupSource = read_request()?;
        let data = target.data.clone().unwrap_or_else(|| SYSTEM_DATA.into());
        if Folder::found(&data).is_some() {
            let chosen = begun_backup(&data, &source)?;
            let search = BackupSearch { chosen, newest: None, has_damage: false, expired_data: Vec::new() };
            return print_json(&LostCluster { search, running: BTreeSet::new() });
        }
        regrow_agent::folder::open(&data)?;
        let search = source.find(&data).await?;
        let mut running = BTreeSet::new();
        // The cluster can have other machines by now than at the time of an earlier backup.
        for backup in std::iter::once(&search.chosen).chain(&search.newest) {
            running.extend(running_nodes(&backup.manifest, &data).await?);
        }
        print_json(&LostCluster { search, running })
    }
}

impl InitFromBackup {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let request: ClusterRestore = read_request()?;
        let machine = self.node.open(target)?;
        if Folder::found(&machine.data).is_some() {
            self.node.check_unchanged(&machine)?;
            return finish(&machine, false).await;
        }
        if RestoredFrom::of(&machine.data)?.is_none() {
            machine.check_unused().await?;
        }
        let settings = self.node.settings(&machine, None)?;
        let files = RestoredFiles::unpack(&machine, &request).await?;
        if let Err(failure) = files.prepare(&first_certificate(&settings)?).await {
            machine.discard_staged()?;
            return Err(failure);
        }
        machine.commit(&settings, &files.master_keys()?, &files.hand_over()?).await?;
        finish(&machine, true).await
    }
}

/// The backup of the restore that has made this machine a node, unless the user now asks for another.
fn begun_backup(data: &Path, source: &BackupSource) -> Result<ClusterSnapshot, Failure> {
    let why = match RestoredFrom::of(data)? {
        Some(RestoredFrom { target, backup }) if target == source.location.target && source.allows(backup.at) => {
            return Ok(backup);
        }
        Some(RestoredFrom { target, backup }) => format!("it was restored from {target}, as of {}", backup.at.utc()),
        None => "it is a node of a cluster".to_owned(),
    };
    let hint = "another restore needs bare machines: on each, run `regrow down`, move /var/lib/regrow and /var/lib/regrow-apps away, and reboot";
    Err(Failure::new(Code::Refused, why).with_hint(hint))
}

/// The error of the parser could quote a secret.
fn read_request<T: DeserializeOwned>() -> Result<T, Failure> {
    let request = serde_json::from_reader(std::io::stdin().lock());
    request.map_err(|_| Failure::usage("this command is only for `regrow cluster restore` of the same release"))
}

/// Another tenant can have an old address by now, but no certificate of the cluster.
async fn running_nodes(manifest: &ClusterManifest, data: &Path) -> Result<Vec<Name>, Failure> {
    let authority = tempfile::NamedTempFile::new_in(data).map_err(Failure::failed)?;
    std::fs::write(&authority, &manifest.authority).map_err(Failure::failed)?;
    let access = Access { tls_ca: Some(authority.path().to_owned()), ..Access::default() };
    let responds = async |url: &str| {
        let Ok(client) = Client::find(Some(url), data, &access) else { return false };
        let response = tokio::time::timeout(PROBE_TIME_MAX, client.get::<serde_json::Value>("/api/status")).await;
        matches!(response, Ok(Ok(_) | Err(Failure { code: Code::Refused, .. })))
    };
    let urls = manifest.cluster.nodes.iter().filter_map(|(name, node)| Some((name, node.http.as_deref()?)));
    let probes = urls.map(async |(name, url)| responds(url).await.then(|| name.clone()));
    Ok(join_all(probes).await.into_iter().flatten().collect())
}
