//! Runs restic on one repository. Source: restic's manual, "Scripting" and "Preparing a new repository".

use super::folder::{BackupFolder, Scratch};
use super::install::{self, PROXY_VARIABLES};
use super::room::DiskReserve;
use crate::error::{OrderError, cannot};
use crate::order::{REPOSITORIES, RepositoryAccess, RepositoryServer};
use regrow_agent::Agent;
use regrow_client::credentials::Access;
use regrow_model::spec::BackupTarget;
use regrow_node::secrets::Mask;
use regrow_programs::Downloads;
use regrow_text::Secret;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// `backup` has not read some files. Any other command has done only a part of its work.
const INCOMPLETE: i32 = 3;
const NO_REPOSITORY: i32 = 10;
const LOCKED: i32 = 11;
const WRONG_PASSWORD: i32 = 12;

/// restic repeats a failed request for 15 min, with doubling pauses. It is stopped when a pause is this long.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(10);
/// The time that restic gets to remove its lock.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);
const ROOM_CHECK_PERIOD: Duration = Duration::from_millis(50);
/// The last lines of restic's errors that are kept, and the length of each.
const ERROR_LINES_MAX: usize = 6;
const ERROR_LINE_BYTES_MAX: usize = 400;

/// restic has no exit code for these, only words.
const SIGNS_OF_DAMAGE: [&str; 9] = [
    "ciphertext verification failed",
    "wrong data returned",
    "invalid data returned",
    "not found in repository",
    "not found in the index",
    "Unknown blob",
    "> not found",
    "> does not exist",
    "no matching ID found",
];
const SIGNS_OF_CHANGE: [&str; 5] =
    ["no such file", "not a directory", "changed type", "too many levels of symbolic links", "invalid argument"];
const SIGNS_OF_NO_ROOM: [&str; 2] = ["Insufficient Storage", "no space left on device"];

/// restic with one repository. It has secrets, so it has no `Debug`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Restic {
    program: PathBuf,
    flags: Vec<String>,
    environment: BTreeMap<String, String>,
    /// The values that no message may have.
    secrets: Vec<String>,
    /// restic is stopped when one of these folders has less room.
    watched: Vec<(PathBuf, DiskReserve)>,
    /// The target's folder, which must exist.
    target: Option<PathBuf>,
    /// The files of a repository that this node serves.
    local_folder: Option<PathBuf>,
    /// restic goes on after a damaged file, if it can.
    skips_damage: bool,
}

/// A run that has done its work.
pub(crate) struct ResticOutput {
    /// The kept output. With `--json`, the last line is its summary.
    pub(crate) text: String,
    /// Files were removed or replaced before a backup could read them.
    pub(crate) has_missed_files: bool,
    /// See [`Restic::skip_damage`].
    pub(crate) has_skipped_damage: bool,
}

/// An entry of `restic snapshots --json`.
#[derive(Deserialize)]
pub(crate) struct ListedSnapshot {
    pub(crate) id: String,
    /// The hash of its content.
    pub(crate) tree: String,
    /// For a copy: the id that it had in its first repository.
    pub(crate) original: Option<String>,
}

/// The part of restic's standard output that is read into memory.
#[derive(Clone, Copy)]
enum KeptOutput {
    LastLine,
    All,
}

impl Restic {
    /// Installs restic if this node has none. The scratch folder must outlive the result.
    pub(crate) async fn new(agent: &Agent, access: &RepositoryAccess, scratch: &Scratch) -> Result<Restic, OrderError> {
        Restic::in_data(&agent.data, &Downloads::of(agent).await?, access, scratch).await
    }

    /// The same for a data folder, whose agent need not run.
    pub(crate) async fn in_data(
        data: &Path,
        downloads: &Downloads,
        access: &RepositoryAccess,
        scratch: &Scratch,
    ) -> Result<Restic, OrderError> {
        let folder = BackupFolder::in_data(data);
        let mut restic = Restic {
            program: install::restic(&folder, downloads).await?,
            flags: vec![format!("--cache-dir={}", folder.cache().display()), "--cleanup-cache".to_owned()],
            environment: BTreeMap::new(),
            secrets: vec![access.password.clone()],
            watched: vec![(scratch.path().to_owned(), DiskReserve::Working)],
            target: None,
            local_folder: None,
            skips_damage: false,
        };
        let name = &access.name;
        let repository = match &access.server {
            RepositoryServer::OwnAgent => {
                restic.local_folder = Some(folder.repository(name));
                let socket = std::path::absolute(data.join("regrow.sock")).map_err(cannot("find", data))?;
                format!("rest:http+unix://{}:{REPOSITORIES}/{name}/", socket.display())
            }
            RepositoryServer::Agent(url) => {
                restic.use_node_certificate(data, scratch)?;
                format!("rest:{url}{REPOSITORIES}/{name}/")
            }
            RepositoryServer::Offsite(target) => restic.use_target(target, access)?,
        };
        restic.environment.extend([
            ("RESTIC_REPOSITORY".to_owned(), repository),
            ("RESTIC_PASSWORD".to_owned(), access.password.clone()),
            ("TMPDIR".to_owned(), scratch.path().display().to_string()),
        ]);
        Ok(restic)
    }

    /// The program with the repository and these arguments.
    pub(crate) fn command(&self, arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
        let mut command = regrow_node::program::command(&self.program.to_string_lossy());
        command.envs(&self.environment).args(&self.flags).args(arguments).stdin(Stdio::null());
        command
    }

    /// Lets `restic copy` read another repository. At most one of the two may be off-site, or on another node.
    pub(crate) fn add_source(&mut self, source: &Restic) {
        for (name, value) in &source.environment {
            let name = match name.as_str() {
                "RESTIC_REPOSITORY" => "RESTIC_FROM_REPOSITORY",
                "RESTIC_PASSWORD" => "RESTIC_FROM_PASSWORD",
                other => other,
            };
            self.environment.insert(name.to_owned(), value.clone());
        }
        let flags = Vec::from_iter(source.flags.iter().filter(|flag| !self.flags.contains(flag)).cloned());
        self.flags.extend(flags);
        self.secrets.extend_from_slice(&source.secrets);
    }

    /// Creates the repository, and its bucket if that is missing.
    pub(crate) fn init(&self) -> Result<ResticOutput, OrderError> {
        let init = || self.run(&mut self.command(["init"]));
        match init() {
            // The first backups of a cluster begin together, and only one of them can create the bucket.
            Err(OrderError::Restic(text)) if text.contains("client.MakeBucket") => init(),
            result => result,
        }
    }

    /// Lists the snapshot with this id, or else all.
    pub(crate) fn snapshots(&self, id: Option<&str>) -> Result<Vec<ListedSnapshot>, OrderError> {
        let listed = self.run(self.command(["snapshots", "--json", "--no-lock"]).args(id))?.text;
        serde_json::from_str(&listed).map_err(|error| OrderError::Restic(format!("its list of snapshots: {error}")))
    }

    /// The key of the repository's content, as JSON.
    pub(crate) fn master_key(&self) -> Result<String, OrderError> {
        self.whole_output(&mut self.command(["cat", "masterkey", "--no-lock", "--quiet"]))
    }

    pub(crate) fn password(&self) -> &str {
        &self.environment["RESTIC_PASSWORD"]
    }

    pub(crate) fn local_folder(&self) -> Option<&Path> {
        self.local_folder.as_deref()
    }

    pub(crate) fn watch(&mut self, folder: &Path, reserve: DiskReserve) {
        self.watched.push((folder.to_owned(), reserve));
    }

    /// For a list of snapshots, which is of use also without the damaged ones.
    pub(crate) fn skip_damage(&mut self) {
        self.skips_damage = true;
    }

    /// Lets restic use the reserve of a target's folder, to delete backups there.
    pub(crate) fn use_reserve(&mut self) {
        self.watched.clear();
    }

    /// Blocks until it has ended. A lock of a restic that has failed is removed.
    pub(crate) fn run(&self, command: &mut Command) -> Result<ResticOutput, OrderError> {
        self.run_unlocking(command, KeptOutput::LastLine)
    }

    /// The same with all of its output.
    pub(crate) fn whole_output(&self, command: &mut Command) -> Result<String, OrderError> {
        Ok(self.run_unlocking(command, KeptOutput::All)?.text)
    }

    /// The same for a command that takes no lock, and whose output is not needed.
    pub(crate) fn run_without_output(&self, command: &mut Command) -> Result<(), OrderError> {
        self.run_keeping(command.stdout(Stdio::null()), KeptOutput::LastLine).map(drop)
    }

    fn run_unlocking(&self, command: &mut Command, kept: KeptOutput) -> Result<ResticOutput, OrderError> {
        match self.run_keeping(command.stdout(Stdio::piped()), kept) {
            Err(OrderError::Locked) => {
                self.run_without_output(&mut self.command(["unlock"]))?;
                self.run_keeping(command, kept)
            }
            result => result,
        }
    }

    fn run_keeping(&self, command: &mut Command, kept: KeptOutput) -> Result<ResticOutput, OrderError> {
        if let Some(target) = self.target.as_ref().filter(|target| !target.is_dir()) {
            return Err(OrderError::TargetMissing(target.display().to_string()));
        }
        let started = command.stderr(Stdio::piped()).spawn();
        let mut child = started.map_err(cannot("run", &self.program))?;
        let output = child.stdout.take().map(BufReader::new);
        let text = std::thread::spawn(move || match kept {
            KeptOutput::LastLine => output?.lines().map_while(Result::ok).last(),
            KeptOutput::All => std::io::read_to_string(output?).ok(),
        });
        let errors = self.supervise(&mut child).inspect_err(|_| stop(&mut child));
        let status = child.wait().map_err(cannot("wait for", &self.program))?;
        let (errors, has_skipped_damage) = errors?;
        let is_backup = command.get_args().nth(self.flags.len()).is_some_and(|verb| verb == "backup");
        let has_missed_files = match status.code() {
            Some(0) => false,
            Some(INCOMPLETE) if is_backup => true,
            Some(NO_REPOSITORY) => return Err(OrderError::RepositoryMissing),
            Some(LOCKED) => return Err(OrderError::Locked),
            Some(WRONG_PASSWORD) => return Err(OrderError::WrongKey),
            Some(_) | None if errors.is_empty() => return Err(OrderError::Restic(regrow_node::child::ending(status))),
            Some(_) | None if has_skipped_damage => return Err(OrderError::Damaged(errors)),
            Some(_) | None => return Err(failure(errors)),
        };
        Ok(ResticOutput { text: text.join().ok().flatten().unwrap_or_default(), has_missed_files, has_skipped_damage })
    }

    /// Reads its errors until it ends, and returns the last ones, and whether it has skipped damage. It must be stopped after an error.
    fn supervise(&self, child: &mut Child) -> Result<(String, bool), OrderError> {
        let errors = BufReader::new(child.stderr.take().expect("it is piped"));
        let (sender, lines) = mpsc::sync_channel(ERROR_LINES_MAX);
        std::thread::spawn(move || errors.split(b'\n').map_while(Result::ok).for_each(|line| drop(sender.send(line))));
        let mask = Mask::new(&Vec::from_iter(self.secrets.iter().map(Secret::new)));
        let mut last = VecDeque::new();
        let mut has_skipped_damage = false;
        loop {
            match lines.recv_timeout(ROOM_CHECK_PERIOD) {
                Ok(line) => {
                    let object: serde_json::Value = serde_json::from_slice(&line).unwrap_or_default();
                    let line = mask.masked(message_in(&object, &line));
                    // An app chooses the names of its files, so those lines say nothing about the repository.
                    let checked = if object["message_type"] == "error" { check_file(&line) } else { check_line(&line) };
                    match checked {
                        Err(OrderError::Damaged(_)) if self.skips_damage => has_skipped_damage = true,
                        checked => checked?,
                    }
                    let line = regrow_text::truncated(&line, ERROR_LINE_BYTES_MAX);
                    last.extend((!line.is_empty()).then_some(line));
                    last.drain(..last.len().saturating_sub(ERROR_LINES_MAX));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Ok((Vec::from(last).join("; "), has_skipped_damage)),
            }
            self.watched.iter().try_for_each(|(folder, reserve)| reserve.check(folder, 0))?;
        }
    }

    /// restic wants the certificate and its key in one file.
    fn use_node_certificate(&mut self, data: &Path, scratch: &Scratch) -> Result<(), OrderError> {
        let data = std::path::absolute(data).map_err(cannot("find", data))?;
        let Access { tls_ca: Some(ca), tls_cert: Some(certificate), tls_key: Some(key), .. } =
            Access::default().or_of(&data)
        else {
            return Ok(());
        };
        let read = |file: &PathBuf| std::fs::read(file).map_err(cannot("read", file));
        let both = [read(&certificate)?, read(&key)?].join(&b'\n');
        let file = scratch.path().join("node.pem");
        regrow_sys::file::replace(&file, &both, 0o600).map_err(cannot("write", &file))?;
        self.flags.extend([format!("--cacert={}", ca.display()), format!("--tls-client-cert={}", file.display())]);
        Ok(())
    }

    /// Returns restic's name for the repository.
    fn use_target(&mut self, target: &str, access: &RepositoryAccess) -> Result<String, OrderError> {
        self.environment.extend(std::env::vars().filter(|(name, _)| PROXY_VARIABLES.contains(&name.as_str())));
        self.environment.extend(access.environment.clone());
        let is_secret = |name: &str| ["SECRET", "TOKEN", "PASSWORD"].iter().any(|word| name.contains(word));
        self.secrets
            .extend(access.environment.iter().filter(|(name, _)| is_secret(name)).map(|(_, value)| value.clone()));
        let name = &access.name;
        match BackupTarget::parse(target) {
            Some(BackupTarget::S3(path)) => {
                let endpoint = access.environment.get("AWS_ENDPOINT_URL").map_or("s3.amazonaws.com", String::as_str);
                Ok(format!("s3:{}/{path}/{name}", endpoint.trim_end_matches('/')))
            }
            Some(BackupTarget::Sftp { server, path }) => {
                self.flags
                    .push("--option=sftp.args=-oBatchMode=yes -oConnectTimeout=20 -oServerAliveInterval=20".into());
                Ok(format!("sftp://{server}//{path}/{name}"))
            }
            Some(BackupTarget::Folder(folder)) => {
                self.target = Some(folder.into());
                self.watch(folder.as_ref(), DiskReserve::Storage);
                Ok(format!("local:{folder}/{name}"))
            }
            None => Err(OrderError::Agent(format!("this agent does not know the target {target}; upgrade it"))),
        }
    }
}

/// Whether a run has failed because a snapshot that it was given does not exist.
pub(crate) fn lacks_snapshot(error: &OrderError) -> bool {
    let (OrderError::Restic(text) | OrderError::Damaged(text)) = error else { return false };
    text.contains("Load(<snapshot/") && ["does not exist", "no such file"].iter().any(|sign| text.contains(sign))
}

/// A pattern that matches only this path.
pub(crate) fn literal_pattern(path: &str) -> String {
    let mut pattern = String::new();
    for character in path.chars() {
        pattern.extend("\\*?[".contains(character).then_some('\\'));
        pattern.push(character);
    }
    pattern
}

/// Another node would take the lock of a killed restic for a live one.
fn stop(child: &mut Child) {
    let _ = kill_process(Pid::from_child(child), Signal::INT);
    let deadline = Instant::now() + STOP_TIME_MAX;
    while matches!(child.try_wait(), Ok(None)) && Instant::now() < deadline {
        std::thread::sleep(ROOM_CHECK_PERIOD);
    }
    let _ = child.kill();
}

/// With `--json`, some errors are objects.
fn message_in(object: &serde_json::Value, line: &[u8]) -> String {
    let message = object["message"].as_str().or(object["error"]["message"].as_str());
    let text = message.map_or_else(|| String::from_utf8_lossy(line), Into::into);
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// The error of a run that has failed with these last lines.
fn failure(errors: String) -> OrderError {
    // restic often exits before it has passed on ssh's own message.
    if errors.contains("unable to start the sftp session") {
        return OrderError::NoSftpSession;
    }
    match errors.split_once("Is there a repository") {
        Some((cause, _)) => OrderError::Unreachable(cause.trim_end_matches([' ', ';']).to_owned()),
        None => OrderError::Restic(errors),
    }
}

/// Fails for a file of the data that is there, and cannot be read. A backup without it must not count as a good one.
fn check_file(message: &str) -> Result<(), OrderError> {
    if SIGNS_OF_CHANGE.iter().any(|sign| message.contains(sign)) {
        return Ok(());
    }
    Err(OrderError::Restic(message.to_owned()))
}

/// Fails for a line after which restic's run is of no use.
fn check_line(line: &str) -> Result<(), OrderError> {
    if SIGNS_OF_NO_ROOM.iter().any(|sign| line.contains(sign)) {
        let place = "for the repository, which leaves a tenth of a node's disk free, or for restic's temporary files";
        return Err(OrderError::Full(place.to_owned()));
    }
    let Some((_, retry)) = line.split_once("retrying after ") else {
        // restic finds out in this way that a repository is new.
        let is_damage = SIGNS_OF_DAMAGE.iter().any(|sign| line.contains(sign)) && !line.contains("<config/");
        return if is_damage { Err(OrderError::Damaged(line.to_owned())) } else { Ok(()) };
    };
    let (pause, why) = retry.split_once(": ").unwrap_or((retry, ""));
    match humantime::parse_duration(pause) {
        Ok(pause) if pause >= RETRY_PAUSE_MAX => Err(OrderError::Unreachable(why.to_owned())),
        Ok(_) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn restic_that_runs(folder: &Path, script: &str) -> Restic {
        let program = folder.join("restic");
        regrow_sys::file::replace(&program, script.as_bytes(), 0o755).unwrap();
        Restic {
            program,
            flags: vec!["--cleanup-cache".to_owned()],
            environment: BTreeMap::new(),
            secrets: Vec::new(),
            watched: Vec::new(),
            target: None,
            local_folder: None,
            skips_damage: false,
        }
    }

    #[test]
    fn a_repository_is_created_although_another_restic_was_first_with_the_bucket() {
        let folder = tempfile::tempdir().unwrap();
        let script = r#"#!/bin/sh
            [ -e "$0.bucket" ] && exit 0
            touch "$0.bucket"
            echo 'Fatal: unable to open repository: client.MakeBucket: The requested bucket name is not available.' >&2
            exit 1"#;
        restic_that_runs(folder.path(), script).init().unwrap();
    }

    #[test]
    fn only_a_backup_may_be_incomplete() {
        let folder = tempfile::tempdir().unwrap();
        let restic = restic_that_runs(folder.path(), "#!/bin/sh\nexit 3");
        assert!(restic.run(&mut restic.command(["backup"])).unwrap().has_missed_files);
        assert!(restic.run(&mut restic.command(["forget"])).is_err());
    }

    #[test]
    fn a_run_ends_at_damage_at_a_full_disk_and_at_a_long_pause() {
        let retry =
            |pause| format!("Stat(<config/0000000000>) returned error, retrying after {pause}: connection refused");
        assert_eq!(check_line(&retry("1.079s")), Ok(()));
        assert_eq!(check_line(&retry("13.41337s")), Err(OrderError::Unreachable("connection refused".into())));
        assert_eq!(check_line("Fatal: unable to open config file: <config/> does not exist"), Ok(()));
        assert_matches!(
            check_line("Load(<data/5c1e>) failed: <data/5c1e> does not exist"),
            Err(OrderError::Damaged(_))
        );
        assert_matches!(
            check_line("Save(<data/5c1e>) failed: (507): 507 Insufficient Storage"),
            Err(OrderError::Full(_))
        );
    }
}
