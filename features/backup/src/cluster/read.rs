//! Finds and unpacks a backup of the cluster, on a machine without an agent.

use super::layout::{MANIFEST, Manifest};
use crate::client::folder::{BackupFolder, create_private};
use crate::client::restic::Restic;
use crate::client::room::Reserve;
use crate::error::{OrderError, cannot};
use crate::order::{RepositoryAccess, RepositoryServer};
use regrow_client::exit::{Code, Failure, plain};
use regrow_control::features::data_backup::cluster::REPOSITORY;
use regrow_model::Time;
use regrow_model::backup::short_id;
use regrow_node::blocking;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

/// After damage, the backups go on in `cluster.2` and so on. The search ends after so many missing names in a row.
const MISSING_REPOSITORIES_MAX: usize = 3;

/// The backups of a lost cluster, with their credentials. It has no `Debug`.
#[derive(Serialize, Deserialize)]
pub struct BackupSource {
    /// As `backups.to`.
    pub target: String,
    /// As `backups.environment`.
    pub environment: BTreeMap<String, String>,
    /// The recovery key.
    pub key: String,
    /// As `runtimes.mirror`, for a machine without restic.
    pub mirror: Option<String>,
    /// Later backups are ignored.
    pub at: Option<Time>,
}

/// One backup of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FoundBackup {
    /// The name of its repository.
    pub repository: String,
    /// restic's id.
    pub id: String,
    /// When it began.
    pub at: Time,
    /// Its description.
    pub manifest: Manifest,
}

#[derive(Deserialize)]
struct ListedSnapshot {
    id: String,
    time: String,
}

impl BackupSource {
    /// The newest backup. `data`: the machine's data folder.
    pub async fn find(&self, data: &Path) -> Result<FoundBackup, Failure> {
        let mut all = self.list(data).await?;
        let oldest = all.first().map(|(at, ..)| at.utc());
        // People name whole seconds.
        all.retain(|(at, ..)| self.at.is_none_or(|limit| at.0 / 1_000 <= limit.0 / 1_000));
        let Some((at, repository, id)) = all.pop() else {
            let hint = match oldest {
                Some(oldest) => format!("the oldest one is of {oldest}"),
                None => "--from must be the `backups.to` of the lost cluster".to_owned(),
            };
            return Err(Failure::new(
                Code::NotFound,
                format!("{} has no such backup of a cluster\n  {hint}", self.target),
            ));
        };
        let arguments = ["dump", "--no-lock", &id, MANIFEST].map(str::to_owned);
        let manifest = self.query(data, &repository, arguments.into()).await;
        let manifest = manifest.map_err(|error| self.failure(&error, Some((&id, at))))?;
        Ok(FoundBackup { repository, id, at, manifest })
    }

    /// Unpacks a backup into a folder. The files of an interrupted attempt there are not fetched again.
    pub async fn unpack(&self, data: &Path, backup: &FoundBackup, folder: &Path) -> Result<(), Failure> {
        let id = backup.id.clone();
        let folder = folder.to_owned();
        let unpacked = self.with_restic(data, &backup.repository, move |mut restic| {
            create_private(&folder).map_err(cannot("create", &folder))?;
            restic.watch(&folder, Reserve::Working);
            let mut command = restic.command(["restore", "--no-lock", "--quiet", "--delete", "--exclude-xattr=*", &id]);
            restic.run(command.arg("--target").arg(&folder)).map(drop)
        });
        unpacked.await.map_err(|error| self.failure(&error, Some((&backup.id, backup.at))))
    }

    /// The time, the repository and the id of each backup, the oldest first.
    async fn list(&self, data: &Path) -> Result<Vec<(Time, String, String)>, Failure> {
        let mut all = Vec::new();
        let mut first_error = None;
        let mut missing = 0;
        let later_names = (2..).map(|number| format!("{REPOSITORY}.{number}"));
        for name in std::iter::once(REPOSITORY.to_owned()).chain(later_names) {
            let arguments = ["snapshots", "--json", "--no-lock"].map(str::to_owned);
            match self.query::<Vec<ListedSnapshot>>(data, &name, arguments.into()).await {
                Ok(snapshots) => {
                    missing = 0;
                    all.extend(
                        snapshots.into_iter().filter_map(|found| Some((found.began()?, name.clone(), found.id))),
                    );
                }
                Err(OrderError::RepositoryMissing) => missing += 1,
                // The cluster has gone on in the next repository, if it has noticed the damage.
                Err(error @ OrderError::Damaged(_)) => {
                    missing = 0;
                    first_error.get_or_insert(error);
                }
                Err(error) => return Err(self.failure(&error, None)),
            }
            if missing == MISSING_REPOSITORIES_MAX {
                break;
            }
        }
        all.sort();
        first_error.filter(|_| all.is_empty()).map_or(Ok(all), |error| Err(self.failure(&error, None)))
    }

    /// Runs restic, which prints one line of JSON.
    async fn query<T>(&self, data: &Path, repository: &str, arguments: Vec<String>) -> Result<T, OrderError>
    where
        T: DeserializeOwned + Send + 'static,
    {
        self.with_restic(data, repository, move |restic| {
            let line = restic.run(&mut restic.command(arguments))?.last_line;
            serde_json::from_str(&line).map_err(|error| OrderError::Restic(format!("its output: {error}")))
        })
        .await
    }

    async fn with_restic<T: Send + 'static>(
        &self,
        data: &Path,
        repository: &str,
        work: impl FnOnce(Restic) -> Result<T, OrderError> + Send + 'static,
    ) -> Result<T, OrderError> {
        let access = RepositoryAccess {
            server: RepositoryServer::Offsite(self.target.clone()),
            name: repository.to_owned(),
            password: self.key.clone(),
            environment: self.environment.clone(),
        };
        let scratch = BackupFolder::in_data(data).scratch()?;
        let mut restic = Restic::in_data(data, self.mirror.as_deref(), &access, &scratch).await?;
        // Nothing is written to the target, so it may be full.
        restic.use_reserve();
        blocking(move || work(restic)).await.map_err(|error| OrderError::Agent(error.text))?
    }

    /// The advice of an [`OrderError`] is for a cluster that runs. `backup`: its id and its time.
    fn failure(&self, error: &OrderError, backup: Option<(&str, Time)>) -> Failure {
        let target = &self.target;
        let (code, text) = match (error, backup) {
            (OrderError::WrongKey, _) => {
                (Code::Refused, format!("this recovery key does not open the backups at {target}"))
            }
            (OrderError::Unreachable(why), _) => {
                let hint = "check --from, and for S3 the variables AWS_… of this shell";
                (Code::Failed, format!("{target} is unreachable or refuses access: {}\n  {hint}", plain(why)))
            }
            (OrderError::Damaged(why) | OrderError::Restic(why), Some((id, at))) => {
                let earlier = Time(at.0.saturating_sub(1_000)).utc();
                let hint = format!("if it is damaged, `--at {earlier}` takes the one before it");
                (Code::Failed, format!("cannot read the backup {}: {}\n  {hint}", short_id(id), plain(why)))
            }
            (OrderError::Damaged(why), None) => {
                (Code::Failed, format!("the backups at {target} are damaged: {}", plain(why)))
            }
            (OrderError::Full(place), _) => (Code::Failed, format!("there is no room {place}; use a larger machine")),
            (error, _) => (Code::Failed, format!("cannot read the backups at {target}: {error}")),
        };
        Failure::new(code, text)
    }
}

impl ListedSnapshot {
    fn began(&self) -> Option<Time> {
        let timestamp: jiff::Timestamp = self.time.parse().ok()?;
        timestamp.as_millisecond().try_into().ok().map(Time)
    }
}
