//! Rules of the settings for backups of data.

use super::super::diagnostic::Wrongs;
use super::super::tree::At;
use super::field;
use regrow_model::limits::BACKUP_INTERVAL_MIN;
use regrow_model::spec::{BackupTarget, Backups, Group, GroupBackup, TextOrSecret};

/// Variables that only a secret may set, because every reader of the cluster sees the spec.
const SECRET_VARIABLES: [&str; 2] = ["AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
/// The start of the variables by which Regrow gives restic its repository and its password.
const RESERVED_VARIABLES: [&str; 3] = ["RESTIC_PASSWORD", "RESTIC_REPOSITORY", "RESTIC_KEY_HINT"];

pub(super) fn check(backups: &Backups, at: &At<'_>, wrong: &mut Wrongs) {
    if backups.to.as_deref().is_some_and(|to| BackupTarget::parse(to).is_none()) {
        let help =
            "write `s3://BUCKET/PATH`, `sftp://USER@HOST/PATH` or an absolute path; credentials go into `environment`";
        wrong.key(&at.get("to"), "this is not a target for backups", help);
    }
    for (key, interval) in [("every", backups.every), ("verify_every", backups.verify_every)] {
        if interval.0 < BACKUP_INTERVAL_MIN {
            wrong.value(&at.get(key), format!("{interval} is too short for `{key}`"), "the shortest is 1s");
        }
        field::span(&at.get(key), interval, wrong);
    }
    for (name, value) in &backups.environment {
        check_variable(name, value, &at.get("environment").get(name), wrong);
    }
}

pub(super) fn check_group(group: &Group, at: &At<'_>, wrong: &mut Wrongs) {
    if let Some(GroupBackup::Command(backup)) = &group.backup {
        let at = at.get("backup").get("command");
        if backup.command.is_empty() {
            wrong.value(&at, "the command is empty", "name a program and its arguments: `[redis-cli, save]`");
        }
        field::command(&at, &backup.command, wrong);
    }
    let Some(delay) = group.restore_lost_after else { return };
    let at = at.get("restore_lost_after");
    field::positive(&at, delay, wrong);
    if group.backup == Some(GroupBackup::Enabled(false)) {
        wrong.key(&at, "`restore_lost_after` needs backups", "remove it, or `backup: false`");
    }
}

fn check_variable(name: &str, value: &TextOrSecret, at: &At<'_>, wrong: &mut Wrongs) {
    if !super::group::is_variable(name) {
        wrong.key(at, "this is not the name of an environment variable", super::group::VARIABLES);
    }
    if RESERVED_VARIABLES.iter().any(|reserved| name.starts_with(reserved)) {
        wrong.key(at, format!("Regrow sets `{name}` itself"), "remove it; `regrow backup key` prints the password");
    }
    match value.secret() {
        Some(secret) => super::job::secret(secret, at, wrong),
        None if SECRET_VARIABLES.contains(&name) => {
            wrong.key(at, format!("`{name}` must be a secret"), "run `regrow secret set s3`, and write `{secret: s3}`");
        }
        None => {}
    }
}
