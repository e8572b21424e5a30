//! Compares the data that a node finds with the data that belongs there. Real and simulated nodes both ask here.

use regrow_model::data::{
    DataCheck, DataKind, DataLocation, Dataset, ExpectedData, FileSystem, Marker, names_database,
};
use regrow_model::observed::{WorldError, WorldErrorKind};
use regrow_model::{Digest, InstanceId, Name, Revision, Time};
use std::path::Path;

/// A location as a node finds it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundData {
    /// Whether anything is there.
    pub content: Content,
    /// The marker on it.
    pub marking: Marking,
    /// The file system that holds it, or would hold it.
    pub file_system: FileSystem,
    /// When a file in it last changed. Only needed for [`ExpectedData::Moved`].
    pub changed_at: Option<Time>,
    /// The node has no trace of an earlier start of the slot, as after it was installed again.
    pub is_first_start: bool,
}

/// The content of a location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// The location does not exist.
    Missing,
    /// It has at most empty folders.
    Empty,
    /// It has files, or the agent may not look inside.
    Files,
}

/// The result of reading a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marking {
    /// The data has this marker.
    Marked(Marker),
    /// It could have one, and has none.
    Unmarked,
    /// The file system has no extended attributes, or the agent may not write them.
    Unsupported,
}

/// Why the data at a location is not the instance's own, current data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum Mismatch {
    #[error("is missing: mount its disk, or restore it")]
    Missing,
    #[error("was replaced by an empty one: mount its disk, or restore it")]
    Empty,
    #[error("was truncated: restore it")]
    Truncated,
    #[error("may be outdated, because the instance has run on {successor} since: name that in the spec again")]
    Superseded { successor: String },
    #[error("is on the disk at {mount}, which is not mounted: mount it")]
    Unmounted { mount: String },
    #[error("is an outdated copy, of generation {found}: restore generation {current}, which was last used on {node}")]
    Outdated { found: Revision, current: Revision, node: Name },
    #[error("has other data, with the id {} instead of {}: mount the right disk", .found.short(), .own.short())]
    Foreign { found: Digest, own: Digest },
}

impl Mismatch {
    /// The error of the start that it prevents.
    pub fn refusal(&self, instance: &InstanceId, location: &DataLocation) -> WorldError {
        let text = format!("its {location} {self}; to start on what is there now, run `regrow data accept {instance}`");
        WorldError { kind: WorldErrorKind::WrongData, text }
    }
}

/// Whether an instance may start on the data at a location.
pub fn judge(kind: DataKind, expected: &ExpectedData, found: &FoundData) -> Result<(), Mismatch> {
    match (expected, found.marking) {
        (ExpectedData::Unidentified, _) if found.content == Content::Missing => Err(Mismatch::Missing),
        (ExpectedData::Moved(current), Marking::Marked(marker)) => {
            // Copying the current files over the old ones leaves the old marker.
            let is_overwritten = found.changed_at.is_some_and(|changed_at| changed_at > current.since);
            let is_own_copy = marker.id == current.marker.id && found.content == Content::Files;
            if is_own_copy && !is_overwritten { judge_marker(current, marker) } else { Ok(()) }
        }
        (ExpectedData::Recorded(current), _) if let Some(successor) = successor_of(current, found) => {
            Err(Mismatch::Superseded { successor: successor.clone() })
        }
        (ExpectedData::Recorded(current), _) if is_truncated(kind, current, found) => Err(Mismatch::Truncated),
        (ExpectedData::Recorded(current), Marking::Marked(marker)) => judge_marker(current, marker),
        (ExpectedData::Recorded(current), Marking::Unmarked | Marking::Unsupported) => {
            judge_unmarked(kind, current, found)
        }
        (ExpectedData::New | ExpectedData::Unidentified | ExpectedData::Moved(_) | ExpectedData::Accepted(_), _) => {
            Ok(())
        }
    }
}

/// The record of data that [`judge`] has allowed, in its next generation.
pub fn identify(check: &DataCheck, location: &str, expected: &ExpectedData, found: &FoundData, now: Time) -> Dataset {
    let recorded = expected.dataset().map(|dataset| dataset.marker);
    let on_disk = match found.marking {
        Marking::Marked(marker) => Some(marker),
        Marking::Unmarked | Marking::Unsupported => None,
    };
    let id = match recorded.or(on_disk) {
        Some(marker) => marker.id,
        None => Digest::of_json(&(&check.node, location, now)),
    };
    // After a restore of the store, its revision can be below the last generation.
    let successors = recorded.iter().chain(&on_disk).map(|marker| Revision(marker.generation.0.saturating_add(1)));
    let generation = successors.fold(check.revision, Revision::max);
    Dataset {
        node: check.node.clone(),
        location: location.to_owned(),
        marker: Marker { id, generation },
        since: now,
        has_files: found.content == Content::Files,
        began_empty: expected.dataset().map_or(found.content != Content::Files, |dataset| dataset.began_empty),
        is_restored: false,
        file_system: found.file_system.clone(),
        user: None,
        successor: None,
    }
}

/// The location that has replaced this one, unless an operator has put other files here since.
fn successor_of<'a>(current: &'a Dataset, found: &FoundData) -> Option<&'a String> {
    let is_as_left = match found.marking {
        Marking::Marked(marker) => marker == current.marker,
        Marking::Unsupported => true,
        Marking::Unmarked => found.content != Content::Files,
    };
    current.successor.as_ref().filter(|_| is_as_left)
}

fn is_truncated(kind: DataKind, current: &Dataset, found: &FoundData) -> bool {
    let is_database = kind == DataKind::File && names_database(&current.location);
    is_database && current.has_files && found.content == Content::Empty && found.marking != Marking::Unmarked
}

fn judge_marker(current: &Dataset, found: Marker) -> Result<(), Mismatch> {
    let own = current.marker;
    if found.id != own.id {
        return Err(Mismatch::Foreign { found: found.id, own: own.id });
    }
    if found.generation < own.generation {
        return Err(Mismatch::Outdated {
            found: found.generation,
            current: own.generation,
            node: current.node.clone(),
        });
    }
    Ok(())
}

/// `tar`, `rsync` and programs that replace their files drop the marker, so its absence alone is no mismatch.
fn judge_unmarked(kind: DataKind, current: &Dataset, found: &FoundData) -> Result<(), Mismatch> {
    let before = &current.file_system;
    let is_visible = !found.file_system.mount.is_empty();
    if is_visible && !Path::new(&found.file_system.mount).starts_with(&before.mount) {
        return Err(Mismatch::Unmounted { mount: before.mount.clone() });
    }
    // `has_files` lags by some seconds, so it counts only where no marker can be expected.
    let had_nothing = !current.has_files && (found.is_first_start || current.is_restored || kind == DataKind::File);
    let was_in_memory = before.boot.is_some() && before.boot != found.file_system.boot;
    match found.content {
        Content::Files => Ok(()),
        Content::Missing | Content::Empty if had_nothing => Ok(()),
        Content::Missing => Err(Mismatch::Missing),
        // Without markers, a queue that its program has emptied looks the same as a new folder.
        Content::Empty if was_in_memory || found.marking == Marking::Unsupported => Ok(()),
        Content::Empty => Err(Mismatch::Empty),
    }
}
