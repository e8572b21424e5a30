//! Master keys, and where they come from.
//!
//! A source has one key on each line. The first one is for sealing. The others only open what was sealed before, such
//! as older backups. Lines that begin with `#` are comments.

use crate::{Key, WrappedKey, invalid};
use regrow_text::Secret;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

const DEFAULT_FILE: &str = "/etc/regrow/master.key";
const DEFAULT_CREDENTIAL: &str = "regrow-master-key";
const COMMAND_SECONDS_MAX: &str = "20";

/// Where the master keys come from: `FILE`, `command:COMMAND` or `credential:NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub enum MasterKeySource {
    /// A file that other users cannot read.
    File(PathBuf),
    /// A shell command that prints them within 20 s.
    Command(String),
    /// A credential of the systemd unit. Source: systemd.exec(5), `LoadCredentialEncrypted=`.
    Credential(String),
}

/// The keys of a source. It remembers all that it has read, so a key can be replaced in the source before the rotation.
#[derive(Debug)]
pub struct MasterKeys {
    source: MasterKeySource,
    known: Mutex<BTreeMap<String, Key>>,
}

impl From<String> for MasterKeySource {
    fn from(text: String) -> MasterKeySource {
        match text.split_once(':') {
            Some(("command", command)) => MasterKeySource::Command(command.to_owned()),
            Some(("credential", name)) => MasterKeySource::Credential(name.to_owned()),
            Some(("file", path)) => MasterKeySource::File(path.into()),
            _ => MasterKeySource::File(text.into()),
        }
    }
}

/// The credential `regrow-master-key` if the unit has it, otherwise `/etc/regrow/master.key` or the user's own file.
impl Default for MasterKeySource {
    fn default() -> MasterKeySource {
        match credential(DEFAULT_CREDENTIAL).is_ok_and(|path| path.exists()) {
            true => MasterKeySource::Credential(DEFAULT_CREDENTIAL.to_owned()),
            false => MasterKeySource::File(user_file().unwrap_or_else(|| DEFAULT_FILE.into())),
        }
    }
}

/// The file of a user other than root, if the system's is missing and that user could not create it.
fn user_file() -> Option<PathBuf> {
    let system = Path::new(DEFAULT_FILE);
    let is_writable = rustix::fs::access(system.parent()?, rustix::fs::Access::WRITE_OK).is_ok();
    if rustix::process::geteuid().is_root() || is_writable || system.try_exists().unwrap_or(true) {
        return None;
    }
    Some(std::env::home_dir()?.join(".config/regrow/master.key"))
}

/// A command is not shown: it may have a token in it.
impl fmt::Display for MasterKeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MasterKeySource::File(path) if path.to_str().and_then(Key::parse).is_some() && !path.exists() => {
                f.write_str("--master-key, which takes the path of a key and not the key itself")
            }
            MasterKeySource::File(path) => path.display().fmt(f),
            MasterKeySource::Command(_) => f.write_str("the command of --master-key"),
            MasterKeySource::Credential(name) => write!(f, "the credential {name}"),
        }
    }
}

impl MasterKeys {
    /// Nothing is read until a key is needed.
    pub fn new(source: MasterKeySource) -> MasterKeys {
        MasterKeys { source, known: Mutex::default() }
    }

    /// Where they come from.
    pub fn source(&self) -> &MasterKeySource {
        &self.source
    }

    /// The keys that the source has now: at least one.
    pub fn read(&self) -> io::Result<Vec<Key>> {
        let text = match &self.source {
            MasterKeySource::File(path) => from_file(path),
            MasterKeySource::Command(command) => from_command(command),
            MasterKeySource::Credential(name) => credential(name).and_then(|path| from_file(&path)),
        };
        let keys = text.and_then(|text| parse(&text));
        let keys = keys.map_err(|why| invalid(format!("cannot read the master key from {}: {why}", self.source)))?;
        self.known
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .extend(keys.iter().map(|key| (key.id(), key.clone())));
        Ok(keys)
    }

    /// Adds those of `keys` that the source lacks at its top. Only a file can take them; an existing one keeps its owner and mode.
    pub fn prepend(&self, keys: &[Key], note: &str) -> io::Result<()> {
        let MasterKeySource::File(path) = &self.source else {
            return Err(invalid(format!("cannot add a master key to {}", self.source)));
        };
        let path = &path.canonicalize().unwrap_or_else(|_| path.clone());
        let existing = path.metadata().ok().filter(|found| found.len() > 0 || !found.is_file());
        let (known, old) = match existing {
            Some(_) => (self.read()?, from_file(path).map_err(invalid)?),
            None => (Vec::new(), Secret::new("")),
        };
        let new = keys.iter().filter(|key| !known.iter().any(|it| it.id() == key.id()));
        let text: String = new.map(|key| format!("# {}, {note}\n{}\n", key.id(), key.to_text().expose())).collect();
        let written = std::fs::create_dir_all(regrow_sys::file::folder_of(path)).and_then(|()| {
            regrow_sys::file::replace_with(path, |file| {
                if let Some(existing) = existing {
                    fchown(&file, Some(existing.uid()), Some(existing.gid()))?;
                    file.set_permissions(existing.permissions())?;
                }
                writeln!(file, "{}", (text + old.expose()).trim_end())
            })
        });
        written.map_err(|error| io::Error::other(format!("cannot write {}: {error}", self.source)))
    }

    /// The key with this id, which the source must still have: what is sealed with it must open after a restart.
    pub fn for_sealing(&self, id: &str) -> io::Result<Key> {
        let missing = || invalid(format!("the master key {id} is not in {}", self.source));
        self.read()?.into_iter().find(|key| key.id() == id).ok_or_else(missing)
    }

    /// Opens a data key.
    pub fn unwrap_key(&self, wrapped: &WrappedKey) -> io::Result<Key> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner).get(&wrapped.master).cloned();
        let master = known.map_or_else(|| self.for_sealing(&wrapped.master), Ok)?;
        master.unwrap_key(wrapped).ok_or_else(|| invalid("a data key is damaged"))
    }
}

fn parse(text: &Secret) -> Result<Vec<Key>, String> {
    let lines =
        text.expose().split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let keys = lines.map(Key::parse).collect::<Option<Vec<Key>>>().filter(|keys| !keys.is_empty());
    keys.ok_or_else(|| "each line must have a key of 32 bytes, as `openssl rand -hex 32` prints it".to_owned())
}

fn from_file(path: &Path) -> Result<Secret, String> {
    match path.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(
            "there is no such file; copy it from another node, or create the cluster's first key with `regrow secret new-key FILE`".to_owned(),
        ),
        Ok(file) if file.is_file() && file.mode() & 0o026 != 0 => Err("other users have access to it; run `chmod 600` on it".to_owned()),
        _ => Secret::read(path).map_err(|error| error.to_string()),
    }
}

fn from_command(command: &str) -> Result<Secret, String> {
    let mut shell = Command::new("timeout");
    // The command is not among the arguments, which other users can see. Its errors could quote the key.
    shell
        .args(["-s", "KILL", COMMAND_SECONDS_MAX, "sh", "-c", r#"eval "$REGROW_COMMAND""#])
        .env("REGROW_COMMAND", command);
    let output = shell.stdin(Stdio::null()).stderr(Stdio::null()).output().map_err(|error| error.to_string())?;
    match output.status.code() {
        Some(0) => Secret::decode(output.stdout).map_err(|error| error.to_string()),
        Some(code) => Err(format!("it exited with code {code}; run it by hand to see why")),
        None => Err(format!("it did not end within {COMMAND_SECONDS_MAX} s, or was killed")),
    }
}

fn credential(name: &str) -> Result<PathBuf, String> {
    let folder =
        std::env::var_os("CREDENTIALS_DIRECTORY").ok_or("systemd has passed no credentials to this process")?;
    Ok(Path::new(&folder).join(name))
}
