//! The data of instances on this node: checked, created, marked and measured. `scheduler::data` decides.

mod create;
mod inspect;
mod linked_file;
mod marker;
mod ownership;

pub use linked_file::LinkedFile;
pub use marker::ATTRIBUTE as MARKER_ATTRIBUTE;

use crate::blocking;
use crate::clock::now;
use crate::error::{error, io_error};
use crate::provider::Providers;
use crate::sandbox::LinkPolicy;
use regrow_model::InstanceId;
use regrow_model::data::{DataCheck, DataKind, DataLocation, Dataset, ExpectedData, Marker};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_scheduler::data::verdict::{Content, FoundData, Marking, Mismatch, identify, judge};
use std::path::PathBuf;
use std::time::Instant;

/// The data on one node.
#[derive(Clone, Copy, Debug)]
pub struct LocalData<'a> {
    pub(crate) providers: &'a Providers,
}

/// Where the files of a location are.
#[derive(Clone, Debug)]
pub(crate) enum BackingFiles {
    /// At this path, if it exists.
    Path(PathBuf),
    /// In a volume that is mounted only while a container uses it, or that the agent cannot see.
    HiddenVolume,
    /// The volume does not exist.
    NoVolume,
}

impl LocalData<'_> {
    /// Carries out [`regrow_model::Action::PrepareData`].
    pub(crate) async fn prepare(self, check: &DataCheck) -> Result<Vec<Dataset>, WorldError> {
        // All locations come first: a new folder must not be created on the mount point of a missing disk.
        self.verify(check).await?;
        let mut datasets = Vec::new();
        for (location, expected) in &check.locations {
            let prepared = self.prepare_location(check, location, expected).await;
            datasets.push(prepared.map_err(|refusal| cannot_start(check, refusal))?);
        }
        Ok(datasets)
    }

    /// Refuses data that is not the instance's own, current data. Changes nothing.
    pub(crate) async fn verify(self, check: &DataCheck) -> Result<(), WorldError> {
        for (location, expected) in &check.locations {
            self.verify_location(check, location, expected).await.map_err(|refusal| cannot_start(check, refusal))?;
        }
        Ok(())
    }

    /// Why a slot could not start on the data at a location, if it could not. Changes nothing.
    pub async fn mismatch(
        self,
        instance: &InstanceId,
        location: &DataLocation,
        expected: &ExpectedData,
    ) -> Result<Option<Mismatch>, WorldError> {
        let (_, found) = self.look(instance, location, expected, LinkPolicy::RootOwned).await?;
        Ok(judge(location.kind, expected, &found).err())
    }

    /// The data of a running instance. Data without a marker gets one, and nothing else changes.
    pub async fn survey(self, check: &DataCheck) -> Vec<Dataset> {
        let mut datasets = Vec::new();
        for (location, expected) in &check.locations {
            match self.survey_location(check, location, expected).await {
                Ok(dataset) => datasets.extend(dataset),
                Err(error) => tracing::debug!("{}: cannot adopt its {location}: {error}", check.instance),
            }
        }
        datasets
    }

    /// The path of a location's files, if the agent can see them.
    pub async fn path(self, location: &str) -> Option<PathBuf> {
        match self.storage(location).await.ok()? {
            BackingFiles::Path(path) => Some(path),
            BackingFiles::HiddenVolume | BackingFiles::NoVolume => None,
        }
    }

    /// The path of a location's files without links, which need not exist. It follows no link that an app can have made.
    pub async fn real_path(self, location: &str) -> Result<PathBuf, WorldError> {
        match self.storage(location).await? {
            BackingFiles::Path(path) => Ok(blocking(move || crate::sandbox::trusted_path(&path)).await??),
            BackingFiles::NoVolume => Err(error(WorldErrorKind::NotFound, "Docker has no such volume")),
            BackingFiles::HiddenVolume => Err(error(
                WorldErrorKind::Refused,
                "the agent cannot see a volume with a driver or options; set `backup: false` in its group",
            )),
        }
    }

    /// The same for a location that is to get restored files. It creates the volume, or the folders above the path.
    pub async fn path_for_restore(self, location: &str) -> Result<PathBuf, WorldError> {
        if !location.starts_with('/') {
            self.providers.containers.create_volume(location).await?;
        }
        let path = self.real_path(location).await?;
        let parent = path.parent().unwrap_or(&path).to_owned();
        let created = blocking(move || LinkPolicy::RootOwned.create_folder(&parent)).await?;
        created.map_err(|source| io_error("cannot create the folder above it", &source))?;
        Ok(path)
    }

    /// Gives restored data its identity. It fails if the data has one already, or cannot have one.
    pub async fn mark_restored(self, location: &str, marker: Marker) -> Result<(), WorldError> {
        let path = self.real_path(location).await?;
        let marked = blocking(move || marker::create(LinkPolicy::RootOwned.pin(&path)?.path(), marker)).await?;
        marked.map_err(|source| io_error("cannot write its marker", &source))
    }

    /// The bytes that a location takes on its disk. `None`: it cannot be read, or not before the `deadline`.
    pub async fn size(self, location: &str, deadline: Instant) -> Option<u64> {
        let path = self.path(location).await?;
        blocking(move || inspect::size(&path, deadline)).await.ok()?
    }

    async fn prepare_location(
        self,
        check: &DataCheck,
        location: &DataLocation,
        expected: &ExpectedData,
    ) -> Result<Dataset, WorldError> {
        let containers = &self.providers.containers;
        if check.workload.image().is_some() && !matches!(expected, ExpectedData::Recorded(_)) {
            containers.must_be_unused(&check.instance, location).await?;
        }
        if location.kind == DataKind::Volume {
            containers.create_volume(&location.name).await?;
        }
        let storage = self.storage(&location.name).await?;
        let check = check.clone();
        let location = location.clone();
        let expected = expected.clone();
        blocking(move || {
            let owner = ownership::Owner::of(&check.workload)?;
            if let Some(file) = LinkedFile::at(&location.name) {
                file.collect_if_idle().map_err(|source| io_error(format!("cannot update its {location}"), &source))?;
            }
            create::if_missing(&location, &check.workload, owner)?;
            let found = inspect::look(&storage, &location, &expected)?;
            if let BackingFiles::Path(path) = &storage {
                ownership::follow_user(path, &location, &check.workload, owner, &expected, found.content)?;
            }
            let dataset = mark(&check, &storage, &location, &expected, found)?;
            Ok(Dataset { user: Some(owner.user.as_raw()), ..dataset })
        })
        .await?
    }

    async fn survey_location(
        self,
        check: &DataCheck,
        location: &DataLocation,
        expected: &ExpectedData,
    ) -> Result<Option<Dataset>, WorldError> {
        let (storage, found) = self.verify_location(check, location, expected).await?;
        if found.content == Content::Missing {
            return Ok(None);
        }
        let check = check.clone();
        let location = location.clone();
        let expected = expected.clone();
        blocking(move || {
            let user = ownership::Owner::of(&check.workload)?.user;
            let dataset = match found.marking {
                Marking::Marked(marker) => {
                    Dataset { marker, ..identify(&check, &location.name, &expected, &found, now()) }
                }
                Marking::Unmarked | Marking::Unsupported => mark(&check, &storage, &location, &expected, found)?,
            };
            Ok(Some(Dataset { user: Some(user.as_raw()), ..dataset }))
        })
        .await?
    }

    async fn verify_location(
        self,
        check: &DataCheck,
        location: &DataLocation,
        expected: &ExpectedData,
    ) -> Result<(BackingFiles, FoundData), WorldError> {
        let instance = &check.instance;
        let (storage, found) = self.look(instance, location, expected, LinkPolicy::of(&check.workload)).await?;
        let verdict = judge(location.kind, expected, &found);
        tracing::debug!(?expected, ?found, ?verdict, "{instance}: checked its {location}");
        verdict.map_err(|mismatch| mismatch.refusal(instance, location))?;
        Ok((storage, found))
    }

    async fn look(
        self,
        instance: &InstanceId,
        location: &DataLocation,
        expected: &ExpectedData,
        links: LinkPolicy,
    ) -> Result<(BackingFiles, FoundData), WorldError> {
        let storage = self.storage(&location.name).await?;
        let slot = self.providers.processes.folder(instance);
        let location = location.clone();
        let expected = expected.clone();
        blocking(move || {
            if links == LinkPolicy::RootOwned
                && let BackingFiles::Path(path) = &storage
            {
                crate::sandbox::trusted_path(path)?;
            }
            let is_first_start = !slot.path().exists();
            let found = FoundData { is_first_start, ..inspect::look(&storage, &location, &expected)? };
            Ok((storage, found))
        })
        .await?
    }

    async fn storage(self, location: &str) -> Result<BackingFiles, WorldError> {
        if location.starts_with('/') {
            return Ok(BackingFiles::Path(location.into()));
        }
        self.providers.containers.volume_storage(location).await
    }
}

/// Gives data its next generation.
fn mark(
    check: &DataCheck,
    storage: &BackingFiles,
    location: &DataLocation,
    expected: &ExpectedData,
    found: FoundData,
) -> Result<Dataset, WorldError> {
    let next = |marking| identify(check, &location.name, expected, &FoundData { marking, ..found.clone() }, now());
    let can_mark = found.content != Content::Missing && found.marking != Marking::Unsupported;
    let path = match storage {
        BackingFiles::Path(path) if can_mark => path,
        _ => return Ok(next(found.marking)),
    };
    let pinned = LinkPolicy::of(&check.workload).pin(path);
    let source = match pinned.and_then(|data| marker::update(data.path(), next)) {
        Ok(dataset) => return Ok(dataset),
        Err(source) => source,
    };
    tracing::warn!("{}: cannot mark its {location}: {source}", check.instance);
    // A database on a full or read-only disk can still serve reads. Only empty data is not recognised without a marker.
    match found.marking {
        Marking::Marked(marker) => Ok(Dataset { marker, ..next(found.marking) }),
        _ if found.content == Content::Files => Ok(next(found.marking)),
        _ => Err(io_error(format!("cannot mark its {location}"), &source)),
    }
}

fn cannot_start(check: &DataCheck, refusal: WorldError) -> WorldError {
    // A stopped Docker is recorded for the whole node.
    if refusal.kind == WorldErrorKind::Unavailable {
        return refusal;
    }
    error(refusal.kind, format!("cannot start {}: {refusal}", check.instance))
}
