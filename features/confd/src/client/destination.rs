//! Brings the file of a resource up to date: check, swap, reload, and roll back.
//!
//! The file on disk is the only lasting state. From the swap until the reload has succeeded, a folder in memory has the
//! file from before. If that folder is there at the next run, the reload is still due.

use crate::Resource;
use regrow_model::action::File;
use regrow_model::{Digest, Name, Outcome};
use regrow_node::exec::{self, Exec, Leftovers};
use regrow_node::files::Files;
use regrow_node::secrets::{Mask, MemoryFolder, SecretReader};
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;
use std::time::Duration;
use tempfile::NamedTempFile;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// A rendered file, and how it is installed.
pub(crate) struct Destination<'a> {
    /// The desired file.
    pub file: File,
    /// The resource with the commands; `None`: none are run.
    pub commands: Option<&'a Resource>,
    /// The commands' environment.
    pub environment: &'a BTreeMap<String, String>,
    /// The secrets to mask in the commands' output.
    pub secrets: Vec<Secret>,
}

impl Destination<'_> {
    /// Whether the file on disk has this content, mode and owner.
    pub(crate) fn is_in_place(&self) -> bool {
        let File { destination, content, mode, keeps_mode, owner, .. } = &self.file;
        let Some(found) = fs::metadata(destination).ok().filter(fs::Metadata::is_file) else { return false };
        let has_owner = |owner: &str| regrow_node::owner::ids(owner) == Ok((found.uid().into(), found.gid().into()));
        (*keeps_mode || found.mode() & 0o7777 == *mode)
            && owner.as_deref().is_none_or(has_owner)
            && fs::read(destination).is_ok_and(|bytes| bytes == content.as_bytes())
    }

    /// Returns whether there was anything to do. An error says which file is in place.
    pub(crate) async fn update(&self) -> Result<bool, String> {
        let destination = &self.file.destination;
        if fs::metadata(destination).is_ok_and(|found| !found.is_file()) {
            return Err(format!("{destination} is not a regular file"));
        }
        let id = Digest::of([destination.as_bytes()]).to_string();
        let state = MemoryFolder::of_user().create(&id, 0o700).map_err(|error| error.text)?;
        // It does not wait for the lock: the holder's reload command may have started this process.
        let lock = fs::File::open(&state).ok().filter(|folder| folder.try_lock().is_ok());
        let unfinished = state.join("unfinished");
        if self.is_in_place() && (lock.is_none() || !unfinished.exists()) {
            return Ok(false);
        }
        let _lock = lock.ok_or_else(|| format!("another process is updating {destination}"))?;
        self.check(&state).await.map_err(|why| format!("{destination} stays as it is: {why}"))?;
        self.swap_and_reload(&unfinished).await.map(|()| true)
    }

    async fn swap_and_reload(&self, unfinished: &Path) -> Result<(), String> {
        let (file, destination) = (&self.file, &self.file.destination);
        let (files, name) =
            (Files::open(unfinished, SecretReader::default()), Name::new("file").expect("it is a name"));
        let digest = Digest::of_json(&(file, &file.content, file.keeps_mode));
        let before = match files.install(&name, digest, std::slice::from_ref(file), None, &[], "/").await {
            Outcome::Failed { error, .. } => return Err(error.text),
            Outcome::Replaced { before, .. } => Some(before),
            _ => None,
        };
        let result = match (self.reload().await, before) {
            (Ok(()), _) => Ok(()),
            (Err(why), None) => return Err(format!("{destination} is written, but {why}")),
            (Err(why), Some(before)) => {
                files.restore(&name, before).await.map_err(|error| format!("{why}; {error}"))?;
                let rolled_back = format!("{destination} is rolled back: {why}");
                let hint = "it fails with the old file too; if the program does not run yet, use --sync-only";
                self.reload().await.map_err(|_| format!("{rolled_back}\n  {hint}"))?;
                Err(rolled_back)
            }
        };
        let _ = fs::remove_dir_all(unfinished);
        result
    }

    async fn check(&self, state: &Path) -> Result<(), String> {
        let Some(resource) = self.commands.filter(|it| it.check_command("").is_some()) else { return Ok(()) };
        // Beside the destination, so that relative includes are found.
        let beside = Path::new(&self.file.destination).parent().unwrap_or(state);
        let staged =
            self.stage(beside).or_else(|_| self.stage(state)).map_err(|error| format!("cannot stage it: {error}"))?;
        let staged = staged.into_temp_path();
        self.run("check_cmd", resource.check_command(&staged.to_string_lossy()).unwrap_or_default(), Leftovers::Kill)
            .await
    }

    fn stage(&self, folder: &Path) -> io::Result<NamedTempFile> {
        let File { destination, content, mode, keeps_mode, owner, .. } = &self.file;
        let mut staged = NamedTempFile::with_prefix_in(".regrow-", folder)?;
        staged.write_all(content.as_bytes())?;
        if let Some((user, group)) = owner.as_deref().and_then(|owner| regrow_node::owner::ids(owner).ok()) {
            fchown(&staged, Some(user.as_raw()), Some(group.as_raw()))?;
        }
        regrow_node::files::resemble(staged.as_file(), destination.as_ref(), owner.is_some(), *mode, *keeps_mode)?;
        Ok(staged)
    }

    async fn reload(&self) -> Result<(), String> {
        match self.commands.map(|resource| resource.reload_cmd.trim()) {
            None | Some("") => Ok(()),
            Some(command) => self.run("reload_cmd", command.to_owned(), Leftovers::Leave).await,
        }
    }

    async fn run(&self, key: &str, script: String, leftovers: Leftovers) -> Result<(), String> {
        let command = &["/bin/sh".to_owned(), "-c".to_owned(), script];
        let environment = &Vec::from_iter(self.environment.iter().map(|(name, value)| (name.as_str(), value.clone())));
        let ran = exec::run(Exec { command, directory: ".", environment, timeout: COMMAND_TIMEOUT, leftovers }).await;
        let why = match ran {
            Ok(ran) if ran.status.success() => return Ok(()),
            Ok(ran) => format!("{key} {}", ran.says()),
            Err(error) => error.text,
        };
        Err(Mask::new(&self.secrets).masked(why))
    }
}
