//! Finds and unpacks a backup of the cluster, on a machine without an agent.

use super::layout::{GENERATION_TAG, MANIFEST};
use super::search::{BackupSearch, BackupSource, ClusterSnapshot};
use crate::client::folder::{BackupFolder, create_private};
use crate::client::restic::Restic;
use crate::client::room::DiskReserve;
use crate::error::{OrderError, cannot};
use crate::order::{RepositoryAccess, RepositoryServer};
use regrow_backup_planner::cluster::{REPOSITORY, claim_repository};
use regrow_client::exit::{Failure, plain};
use regrow_model::backup::short_id;
use regrow_model::{InstanceId, Time};
use regrow_node::blocking;
use regrow_programs::Downloads;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::Path;

/// After damage, the backups go on in `cluster.2` and so on. The search ends after so many missing names in a row.
const MISSING_REPOSITORIES_MAX: usize = 3;

/// The snapshots that can be read.
#[derive(Default)]
struct Snapshots {
    found: Vec<FoundSnapshot>,
    has_damage: bool,
}

/// In the order of their age. A cluster that was replaced has only outdated data, however late it has written that.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FoundSnapshot {
    generation: u32,
    at: Time,
    repository: String,
    id: String,
}

#[derive(Deserialize)]
struct ListedSnapshot {
    id: String,
    time: String,
    #[serde(default)]
    tags: Vec<String>,
}

impl BackupSource {
    /// The newest backup within `at`. `data`: the machine's data folder.
    pub async fn find(&self, data: &Path) -> Result<BackupSearch, Failure> {
        let Snapshots { found, has_damage } = self.list(data).await.map_err(|error| self.failure(&error, None))?;
        let Some(within) = found.iter().rfind(|snapshot| self.allows(snapshot.at)) else {
            let hint = match found.first() {
                Some(oldest) => format!("the oldest one is of {}", oldest.at.utc()),
                None if has_damage => "its snapshots are damaged".to_owned(),
                None => "--from must be the `backups.to` of the lost cluster".to_owned(),
            };
            return Err(
                Failure::failed(format!("{} has no such backup of a cluster", self.location.target)).with_hint(hint)
            );
        };
        let chosen = self.describe(data, within).await?;
        let mut search = BackupSearch { chosen, newest: None, has_damage, expired_data: Vec::new() };
        if let Some(newest) = found.last().filter(|newest| *newest != within) {
            search.newest = self.describe(data, newest).await.ok();
            search.expired_data = self.expired_data(data, &search.chosen).await?;
        }
        Ok(search)
    }

    /// Unpacks a backup into a folder. The files of an interrupted attempt there are not fetched again.
    pub async fn unpack(&self, data: &Path, backup: &ClusterSnapshot, folder: &Path) -> Result<(), Failure> {
        let id = backup.id.clone();
        let folder = folder.to_owned();
        let unpacked = self.with_restic(data, &backup.repository, move |mut restic| {
            create_private(&folder).map_err(cannot("create", &folder))?;
            restic.watch(&folder, DiskReserve::Working);
            let mut command = restic.command(["restore", "--no-lock", "--quiet", "--delete", "--exclude-xattr=*", &id]);
            restic.run(command.arg("--target").arg(&folder)).map(drop)
        });
        unpacked.await.map_err(|error| self.failure(&error, Some((&backup.id, backup.at))))
    }

    /// The generation of a cluster that is restored from this backup: the first later one that no other restore has claimed.
    pub async fn next_generation(&self, data: &Path, backup: &ClusterSnapshot) -> Result<u32, Failure> {
        let mut generation = backup.generation + 1;
        loop {
            match self.snapshots(data, &claim_repository(generation)).await {
                Ok(_) => generation += 1,
                Err(OrderError::RepositoryMissing) => return Ok(generation),
                Err(error) => return Err(self.failure(&error, None)),
            }
        }
    }

    async fn describe(&self, data: &Path, snapshot: &FoundSnapshot) -> Result<ClusterSnapshot, Failure> {
        let FoundSnapshot { generation, at, repository, id } = snapshot.clone();
        let arguments = ["dump", "--no-lock", &id, MANIFEST].map(str::to_owned);
        let read = move |restic: Restic| parsed(&restic.run(&mut restic.command(arguments))?.text);
        let manifest = self.with_restic(data, &repository, read).await;
        let manifest = manifest.map_err(|error| self.failure(&error, Some((&id, at))))?;
        Ok(ClusterSnapshot { repository, id, at, generation, manifest })
    }

    /// The backups of the cluster and those of its data expire each by their own times.
    async fn expired_data(&self, data: &Path, backup: &ClusterSnapshot) -> Result<Vec<InstanceId>, Failure> {
        let mut expired = Vec::new();
        for (slot, old) in &backup.manifest.cluster.data {
            let Some(needed) = &old.backup else { continue };
            let snapshots = match self.snapshots(data, &needed.repository).await {
                Err(OrderError::RepositoryMissing) => Snapshots::default(),
                listed => listed.map_err(|error| self.failure(&error, None))?,
            };
            if !snapshots.found.iter().any(|snapshot| snapshot.id == needed.id) {
                expired.push(slot.clone());
            }
        }
        Ok(expired)
    }

    /// Those of the cluster in all its repositories, the oldest first.
    async fn list(&self, data: &Path) -> Result<Snapshots, OrderError> {
        let mut all = Snapshots::default();
        let mut missing = 0;
        let later_names = (2..).map(|number| format!("{REPOSITORY}.{number}"));
        for name in std::iter::once(REPOSITORY.to_owned()).chain(later_names) {
            match self.snapshots(data, &name).await {
                Ok(Snapshots { found, has_damage }) => {
                    missing = 0;
                    all.found.extend(found);
                    all.has_damage |= has_damage;
                }
                Err(OrderError::RepositoryMissing) => missing += 1,
                Err(error) => return Err(error),
            }
            if missing == MISSING_REPOSITORIES_MAX {
                break;
            }
        }
        all.found.sort();
        Ok(all)
    }

    async fn snapshots(&self, data: &Path, repository: &str) -> Result<Snapshots, OrderError> {
        let name = repository.to_owned();
        let list = move |mut restic: Restic| {
            restic.skip_damage();
            let finished = match restic.run(&mut restic.command(["snapshots", "--json", "--no-lock"])) {
                Err(OrderError::Damaged(_)) => return Ok(Snapshots { found: Vec::new(), has_damage: true }),
                result => result?,
            };
            let listed: Vec<ListedSnapshot> = parsed(&finished.text)?;
            let found = listed.into_iter().filter_map(|snapshot| snapshot.found_in(&name));
            Ok(Snapshots { found: found.collect(), has_damage: finished.has_skipped_damage })
        };
        self.with_restic(data, repository, list).await
    }

    async fn with_restic<T: Send + 'static>(
        &self,
        data: &Path,
        repository: &str,
        work: impl FnOnce(Restic) -> Result<T, OrderError> + Send + 'static,
    ) -> Result<T, OrderError> {
        let access = RepositoryAccess {
            server: RepositoryServer::Offsite(self.location.target.clone()),
            name: repository.to_owned(),
            password: self.key.clone(),
            environment: self.location.environment.clone(),
        };
        let scratch = BackupFolder::in_data(data).scratch()?;
        let downloads = Downloads::in_data(data, self.mirror.as_deref());
        let mut restic = Restic::in_data(data, &downloads, &access, &scratch).await?;
        // Nothing is written to the target, so it may be full.
        restic.use_reserve();
        blocking(move || work(restic)).await.map_err(|error| OrderError::Agent(error.text))?
    }

    /// The advice of an [`OrderError`] is for a cluster that runs. `backup`: its id and its time.
    fn failure(&self, error: &OrderError, backup: Option<(&str, Time)>) -> Failure {
        let target = &self.location.target;
        Failure::failed(match (error, backup) {
            (OrderError::WrongKey, _) => format!("this recovery key does not open the backups at {target}"),
            (OrderError::Unreachable(why), _) => {
                let hint = "check --from, and for S3 the variables AWS_… of this shell";
                format!("{target} is unreachable or refuses access: {}\n  {hint}", plain(why))
            }
            (OrderError::Damaged(why) | OrderError::Restic(why), Some((id, at))) => {
                let earlier = Time(at.0.saturating_sub(1_000)).utc();
                let hint = format!("if it is damaged, `--at {earlier}` takes the one before it");
                format!("cannot read the backup {}: {}\n  {hint}", short_id(id), plain(why))
            }
            (OrderError::NoRestic(why), _) => {
                let cause = why.split(';').next().unwrap_or_default();
                format!("cannot install restic: {cause}\n  install version 0.18 or later there, or add `--mirror URL`")
            }
            (OrderError::Full(place), _) => format!("there is no room {place}; use a larger machine"),
            (error, _) => format!("cannot read the backups at {target}: {error}"),
        })
    }
}

impl ListedSnapshot {
    fn found_in(self, repository: &str) -> Option<FoundSnapshot> {
        let timestamp: jiff::Timestamp = self.time.parse().ok()?;
        let generation = self.tags.iter().find_map(|tag| tag.strip_prefix(GENERATION_TAG)?.parse().ok());
        Some(FoundSnapshot {
            generation: generation.unwrap_or(0),
            at: Time(timestamp.as_millisecond().try_into().ok()?),
            repository: repository.to_owned(),
            id: self.id,
        })
    }
}

fn parsed<T: DeserializeOwned>(output: &str) -> Result<T, OrderError> {
    serde_json::from_str(output).map_err(|error| OrderError::Restic(format!("its output: {error}")))
}
