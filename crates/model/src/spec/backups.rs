//! `backups:` — where and how often the data of instances is backed up.

use super::TextOrSecret;
use crate::duration::Span;
use crate::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Backups of all data, unless a group has `backup: false`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Backups {
    /// `false`: only groups with `backup: true` are backed up.
    pub enabled: bool,
    /// `s3://BUCKET/PATH`, `sftp://USER@HOST/PATH`, or a folder that all control nodes have mounted. Default: another node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The variables that restic needs for `to`, such as `AWS_ACCESS_KEY_ID`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, TextOrSecret>,
    /// Time between two backups of an instance: 1 s to 7 d. Default 1 h.
    pub every: Span,
    /// Time between two test restores of an instance's newest backup: 1 s to 7 d. Default 1 d.
    pub verify_every: Span,
    /// The backups that stay.
    pub keep: BackupRetention,
}

/// A backup stays if one of these rules keeps it. Each number is at most 200.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct BackupRetention {
    /// The newest backups, and as many of those from `regrow backup now`: at least 1. Default 6.
    #[schemars(range(min = 1, max = limits::DATA_BACKUPS_KEPT_MAX))]
    pub last: u32,
    /// The last backup of each of so many hours that have one. Default 24.
    #[schemars(range(min = 0, max = limits::DATA_BACKUPS_KEPT_MAX))]
    pub hourly: u32,
    /// The same for days, in UTC. Default 14.
    #[schemars(range(min = 0, max = limits::DATA_BACKUPS_KEPT_MAX))]
    pub daily: u32,
    /// The same for months. Default 6.
    #[schemars(range(min = 0, max = limits::DATA_BACKUPS_KEPT_MAX))]
    pub monthly: u32,
}

/// `backup` of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum GroupBackup {
    /// Whether its data is backed up. PostgreSQL and MySQL in containers are dumped, and all other files are copied.
    Enabled(bool),
    /// Its data is backed up without a dump.
    Copy(FileCopy),
    /// Its data is backed up after a command.
    Command(BackupCommand),
}

/// The state of an instance while its files are copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FileCopy {
    /// It keeps running.
    Files,
    /// It is stopped for the last changes.
    Stop,
}

/// A command that makes a program write its data to the disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupCommand {
    /// Program and arguments, as they are. It runs like `regrow shell --in INSTANCE`, and must exit with 0.
    pub command: Vec<String>,
}

/// The parts of [`Backups::to`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupTarget<'a> {
    /// A bucket, and a path in it.
    S3(&'a str),
    /// A server.
    Sftp {
        /// `USER@HOST:PORT`, where the user and the port are optional.
        server: &'a str,
        /// Without its first slash.
        path: &'a str,
    },
    /// An absolute path.
    Folder(&'a str),
}

impl Default for Backups {
    fn default() -> Backups {
        Backups {
            enabled: true,
            to: None,
            environment: BTreeMap::new(),
            every: Span::secs(3_600),
            verify_every: Span::secs(86_400),
            keep: BackupRetention::default(),
        }
    }
}

impl Default for BackupRetention {
    fn default() -> BackupRetention {
        BackupRetention { last: 6, hourly: 24, daily: 14, monthly: 6 }
    }
}

impl GroupBackup {
    /// Whether the group gets regular backups.
    pub fn is_enabled(&self) -> bool {
        *self != GroupBackup::Enabled(false)
    }
}

impl<'a> BackupTarget<'a> {
    /// `None`: it has another form, or a password.
    pub fn parse(text: &'a str) -> Option<BackupTarget<'a>> {
        let text = text.trim_end_matches('/');
        if text.starts_with('/') {
            return Some(BackupTarget::Folder(text));
        }
        let (scheme, rest) = text.split_once("://")?;
        let is_plain = rest.chars().all(|c| c.is_ascii_alphanumeric() || "-_./@:[]".contains(c));
        if !is_plain || !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[') {
            return None;
        }
        match scheme {
            "s3" if !rest.contains(['@', ':']) => Some(BackupTarget::S3(rest)),
            "sftp" => {
                let (server, path) = rest.split_once('/')?;
                let has_password = server.split_once('@').is_some_and(|(user, _)| user.contains(':'));
                let is_option = server.contains("@-");
                (!has_password && !is_option).then_some(BackupTarget::Sftp { server, path })
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_one_of_three_forms_and_no_password() {
        for (text, expected) in [
            ("s3://bucket/prod/", Some(BackupTarget::S3("bucket/prod"))),
            ("sftp://me@nas:23/srv/b", Some(BackupTarget::Sftp { server: "me@nas:23", path: "srv/b" })),
            ("/mnt/my disk/b", Some(BackupTarget::Folder("/mnt/my disk/b"))),
            ("s3://key:secret@bucket", None),
            ("sftp://me:secret@nas/b", None),
            ("sftp://me@-oProxyCommand/b", None),
            ("sftp://nas", None),
            ("s3://", None),
            ("backups", None),
            ("/", None),
        ] {
            assert_eq!(BackupTarget::parse(text), expected, "{text}");
        }
    }
}
