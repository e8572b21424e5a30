//! A container, resolved: nothing left to look up or to decide.

use crate::image::ImageName;
use crate::link::Connectivity;
use crate::process::{LogKeep, ProcessId};
use crate::sandbox::Sandbox;
use crate::secret::SecretVariable;
use crate::spec::{ContainerSettings, ExtraPort, Limits};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// What to run in a container and how. All `${…}` are replaced, all paths absolute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Container {
    /// The image, pinned: see [`crate::desired::Group::pinned`].
    pub image: String,
    /// The image as the spec names it, for people.
    pub image_name: String,
    /// Replaces the image's own, if it is not empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entrypoint: Vec<String>,
    /// Replaces the image's own, if it is not empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Working directory inside; `None` is the image's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<String>,
    /// Environment in addition to the image's own.
    pub environment: BTreeMap<String, String>,
    /// More variables, which the node fills in.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, SecretVariable>,
    /// Variables that are set only if the image has no value for them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub default_environment: BTreeMap<String, String>,
    /// The program runs under Docker's init process.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub init: bool,
    /// The program has a terminal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tty: bool,
    /// User inside, by name or number, also as `user:group`; `None` is the image's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The port inside that is published on the node; `None` publishes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publish: Option<Publish>,
    /// What is mounted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<Mount>,
    /// It does not start if a `VOLUME` of its image [escapes the backup](escapes_backup).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_unnamed_volumes: bool,
    /// Docker networks; none is Docker's default one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<String>,
    /// More host names in these networks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// Labels for people and their tools, in addition to Regrow's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Its memory, files, rights and host names.
    #[serde(default, skip_serializing_if = "ContainerSettings::is_default")]
    pub settings: ContainerSettings,
    /// The services that it calls, and its own address if that is private.
    #[serde(default, skip_serializing_if = "Connectivity::is_empty")]
    pub connectivity: Connectivity,
    /// With a sandbox it gains no privileges, and has an app's limits. The scripts of its checks run in the sandbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<Box<Sandbox>>,
    /// Resource limits.
    pub limits: Limits,
    /// Output kept.
    pub logs: LogKeep,
}

/// A port inside a container, and where the node publishes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    /// The port inside.
    pub inside: u16,
    /// The node's address.
    pub address: String,
    /// The node's port.
    pub port: u16,
    /// The port is for UDP.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub udp: bool,
    /// More ports at the same address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra: Vec<ExtraPort>,
}

/// Something of the node that a container sees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The name of a Docker volume, or an absolute path on the node.
    pub source: String,
    /// An absolute path inside.
    pub target: String,
    /// The container cannot write there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// It has the instance's data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_data: bool,
}

/// Whether a `VOLUME` of an image can hold state.
pub fn can_hold_state(volume: &str) -> bool {
    const SCRATCH_FOLDERS: [&str; 6] = ["/tmp", "/run", "/var/run", "/var/tmp", "/var/cache", "/var/log"];
    !SCRATCH_FOLDERS.iter().any(|scratch| Path::new(volume).starts_with(scratch))
}

/// Whether a `VOLUME` that is not mounted would hold state without a backup. `data`: the paths of the mounted data.
///
/// The author of a group with data has chosen what to keep. But a `VOLUME` inside that data hides a part of it.
/// A Redis without a named volume is a cache, and must be free to move.
pub fn escapes_backup(image: &str, volume: &str, data: &[&str]) -> bool {
    let is_cache = ["redis", "library/redis", "valkey/valkey"].contains(&ImageName::of(image).path);
    let is_inside_data = data.iter().any(|folder| Path::new(volume).starts_with(folder));
    can_hold_state(volume) && !is_cache && (data.is_empty() || is_inside_data)
}

impl Mount {
    /// Whether it is a volume that Docker manages, not a path on the node.
    pub fn is_volume(&self) -> bool {
        !self.source.starts_with('/')
    }
}

/// Which container it is, and its first process on the node. In records: `{"id": "<64 hex digits>", "pid": …,
/// "start_ticks": …}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RunningContainer {
    /// Docker's id.
    pub id: ContainerId,
    /// The process that is number 1 inside.
    #[serde(flatten)]
    pub process: ProcessId,
}

/// Docker's id of a container: 256 random bits, written as 64 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContainerId([u8; 32]);

impl ContainerId {
    /// Reads the 64 hex digits.
    pub fn parse(text: &str) -> Option<ContainerId> {
        let mut id = [0; 32];
        hex::decode_to_slice(text, &mut id).ok().map(|()| ContainerId(id))
    }

    /// Its first 12 digits, as `docker ps` shows them.
    pub fn short(&self) -> String {
        self.to_string()[..12].to_owned()
    }
}

impl fmt::Display for ContainerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for ContainerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

serde_as_text!(ContainerId, |text| ContainerId::parse(text).ok_or("a container's id has 64 hex digits"));

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that an id is read and written as Docker does, and that nothing else is taken for one.
    #[test]
    fn ids() {
        let text = "4fa6e0f0c6786287e131c3852c58a2e01cc697a68231826813597e4994f1d6e2";
        let id = ContainerId::parse(text).expect("an id");
        assert_eq!((id.to_string().as_str(), id.short().as_str()), (text, "4fa6e0f0c678"));
        for wrong in ["", "4fa6e0f0c678", &text.replace('4', "g"), &"é".repeat(32)] {
            assert_eq!(ContainerId::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_volume_escapes_unless_the_author_has_chosen_other_data() {
        assert!(escapes_backup("app", "/data", &[]));
        assert!(!escapes_backup("docker.io/library/redis:8", "/data", &[]));
        assert!(!escapes_backup("app", "/tmp/cache", &[]));
        assert!(!escapes_backup("app", "/data/configdb", &["/data/db"]));
        assert!(!escapes_backup("app", "/var/www/html", &["/var/www/html/wp-content"]));
        assert!(escapes_backup("app", "/var/lib/postgresql/data", &["/var/lib/postgresql"]));
    }
}
