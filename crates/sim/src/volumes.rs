//! The disk that holds the data of a node's instances. It asks for the same verdicts as a real node.

use regrow_model::data::{DataCheck, DataLocation, ExpectedData, FileSystem, Marker};
use regrow_model::observed::WorldError;
use regrow_model::{InstanceId, Outcome, Time};
use regrow_scheduler::data::verdict::{Content, FoundData, Marking, identify, judge};
use std::collections::BTreeMap;

/// A folder or a Docker volume.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Volume {
    marker: Option<Marker>,
    /// The number of the last write to it, and its time. Every write in a run has another number.
    pub(crate) last_write: Option<(u64, Time)>,
    /// A start was prepared on a copy in its place. No node can know whether that start has written anything.
    pub(crate) is_bypassed: bool,
    /// A restore or a move has put it here, and no start was prepared on it since.
    pub(crate) is_restored: bool,
}

/// The volumes of one node, by location.
#[derive(Clone, Debug, Default)]
pub(crate) struct Volumes {
    visible: BTreeMap<String, Volume>,
    /// The real ones, while others are in their place.
    hidden: Option<BTreeMap<String, Volume>>,
    snapshot: BTreeMap<String, Volume>,
}

impl Volume {
    pub(crate) fn last_write_number(&self) -> Option<u64> {
        self.last_write.map(|(number, _)| number)
    }
}

impl Volumes {
    pub(crate) fn prepare(&mut self, check: &DataCheck, now: Time) -> Outcome {
        if let Err(error) = self.verify(check) {
            return Outcome::Failed { stage: None, error };
        }
        let mut datasets = Vec::new();
        for (location, expected) in &check.locations {
            let dataset = identify(check, &location.name, expected, &self.look(&location.name), now);
            let volume = self.get_mut(&location.name);
            volume.marker = Some(dataset.marker);
            volume.is_bypassed = false;
            volume.is_restored = false;
            self.bypass_hidden(&location.name);
            datasets.push(dataset);
        }
        Outcome::DataPrepared { datasets }
    }

    pub(crate) fn verify(&self, check: &DataCheck) -> Result<(), WorldError> {
        self.judge_all(&check.instance, &check.locations)
    }

    pub(crate) fn judge_all(
        &self,
        id: &InstanceId,
        locations: &[(DataLocation, ExpectedData)],
    ) -> Result<(), WorldError> {
        locations.iter().try_for_each(|(location, expected)| {
            let verdict = judge(location.kind, expected, &self.look(&location.name));
            verdict.map_err(|mismatch| mismatch.refusal(id, location))
        })
    }

    /// A missing volume is created, as most programs would do.
    pub(crate) fn get_mut(&mut self, location: &str) -> &mut Volume {
        self.visible.entry(location.to_owned()).or_default()
    }

    /// The files at a location, without their marker.
    pub(crate) fn copy_of(&self, location: &str) -> Volume {
        Volume { last_write: self.visible.get(location).and_then(|volume| volume.last_write), ..Volume::default() }
    }

    pub(crate) fn replace(&mut self, location: &str, copy: Volume, marker: Option<Marker>) {
        *self.get_mut(location) = Volume { marker, is_restored: true, ..copy };
        self.bypass_hidden(location);
    }

    pub(crate) fn take_snapshot(&mut self) {
        self.snapshot = self.visible.clone();
    }

    /// Leaves only empty mount points.
    pub(crate) fn unmount(&mut self) {
        let mount_points = self.visible.keys().map(|location| (location.clone(), Volume::default()));
        self.cover_with(mount_points.collect());
    }

    pub(crate) fn mount_snapshot(&mut self) {
        self.cover_with(self.snapshot.clone());
    }

    /// Mounts the real volumes again, if others are in their place. Returns whether that was so.
    pub(crate) fn mount(&mut self) -> bool {
        self.hidden.take().map(|real| self.visible.extend(real)).is_some()
    }

    fn bypass_hidden(&mut self, location: &str) {
        if let Some(real) = self.hidden.as_mut().and_then(|hidden| hidden.get_mut(location)) {
            real.is_bypassed = true;
        }
    }

    fn cover_with(&mut self, others: BTreeMap<String, Volume>) {
        self.mount();
        self.hidden = Some(std::mem::replace(&mut self.visible, others));
    }

    fn look(&self, location: &str) -> FoundData {
        let volume = self.visible.get(location);
        let content = match volume {
            None => Content::Missing,
            Some(Volume { last_write: None, .. }) => Content::Empty,
            Some(_) => Content::Files,
        };
        FoundData {
            content,
            marking: volume.and_then(|volume| volume.marker).map_or(Marking::Unmarked, Marking::Marked),
            file_system: FileSystem::default(),
            changed_at: volume.and_then(|volume| volume.last_write).map(|(_, at)| at),
            is_first_start: false,
        }
    }
}
