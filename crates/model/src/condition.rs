//! Problems of a node whose agent still runs.

use crate::{Digest, Name, Time};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The problems of a node, written by that node: `/regrow/observed/condition/<node>`. A node without problems has no record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    /// Why nothing can be written in its data folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// Which other disks with the data of its instances are full, nearly full or read-only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_disks: Option<String>,
    /// Which apps were stopped there, because they filled its disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_reserve: Option<String>,
    /// Why its certificate, which ends soon, is not renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// That the machine has lost the node's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Another problem that `regrow doctor` would show, and that has lasted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doctor: Option<String>,
    /// The groups whose last start failed there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_starts: BTreeMap<Name, FailedStart>,
}

/// A part of a node that its agent checks regularly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// See [`Condition::disk`].
    Disk,
    /// See [`Condition::data_disks`].
    DataDisks,
    /// See [`Condition::disk_reserve`].
    DiskReserve,
    /// See [`Condition::certificate`].
    Certificate,
    /// See [`Condition::address`].
    Address,
    /// See [`Condition::doctor`].
    Doctor,
}

/// A node's last failure to start an instance of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedStart {
    /// The group's version.
    pub version: Digest,
    /// When it failed.
    pub at: Time,
    /// How often the node was avoided for this version, and then failed again; at least 1.
    pub rounds: u32,
    /// The error, for people.
    pub reason: String,
}

impl Subject {
    /// All of them, the most urgent first.
    pub const ALL: [Subject; 6] =
        [Self::DiskReserve, Self::Disk, Self::DataDisks, Self::Certificate, Self::Address, Self::Doctor];
}

impl Condition {
    /// The problems with all parts, the most urgent first.
    pub fn problems(&self) -> impl Iterator<Item = &str> {
        Subject::ALL.into_iter().filter_map(|subject| self.problem(subject))
    }

    /// The problem with one part.
    pub fn problem(&self, subject: Subject) -> Option<&str> {
        match subject {
            Subject::Disk => self.disk.as_deref(),
            Subject::DataDisks => self.data_disks.as_deref(),
            Subject::DiskReserve => self.disk_reserve.as_deref(),
            Subject::Certificate => self.certificate.as_deref(),
            Subject::Address => self.address.as_deref(),
            Subject::Doctor => self.doctor.as_deref(),
        }
    }
}
