//! Tries an app as it will be installed: read-only in `/opt`, and as a user of its own.
//!
//! It gets neither the network nor the caller's variables, so it reaches no database. An app that needs one fails here although
//! its package is right. So by default the only error is a missing part that the app declares.

use super::interpreter::{Declared, Interpreter};
use super::probe::{Behaviour, PORT};
use super::{App, Language, Staged, TrialMode};
use crate::bwrap::{SYSTEM_PATH, mount_host};
use crate::error::{Cannot, Error, Result};
use crate::image::Archive;
use crate::scratch::MARK;
use crate::{Scratch, program, say, tree};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The user of an app in a trial and in its container.
pub(crate) const USER: &str = "10001";

/// Seconds until the first answer. The second is Heroku's limit.
const LENIENT_SECONDS: &str = "20";
const STRICT_SECONDS: &str = "60";
const LINES_SHOWN: usize = 25;
const BYTES_READ: u64 = 16 << 10;

/// The files around an app.
#[derive(Clone, Copy)]
pub(crate) enum Surroundings<'a> {
    /// This machine stands for the server.
    Host {
        /// The server gets packages that this machine may lack.
        is_incomplete: bool,
    },
    Image(&'a Archive),
}

struct AppTrial<'a> {
    scratch: &'a Scratch,
    app: &'a App,
    staged: &'a Staged,
}

impl App {
    /// Starts its process `web`. Says how that went, or returns why the result must not be used.
    pub(crate) fn try_out(&self, scratch: &Scratch, staged: &Staged, surroundings: Surroundings<'_>) -> Result<()> {
        let (path, seconds, is_strict) = match &self.options.check {
            TrialMode::Off => return Ok(()),
            TrialMode::Lenient => ("/", LENIENT_SECONDS, false),
            TrialMode::Strict(path) => (path.as_str(), STRICT_SECONDS, true),
        };
        if let Surroundings::Host { is_incomplete: false } = surroundings {
            self.warn_of_foreign_programs(&staged.home);
        }
        let has_all = match surroundings {
            Surroundings::Host { is_incomplete } => {
                !is_incomplete && staged.interpreters.len() == self.interpreted().len()
            }
            Surroundings::Image(_) => true,
        };
        let (behaviour, output) = match (AppTrial { scratch, app: self, staged }).run(surroundings, [path, seconds]) {
            Err(Error::Unsupported(why)) if !is_strict => {
                say(format!("warning: {} was not tried: {why}", self.name));
                return Ok(());
            }
            result => result.map_err(|error| error.of(format!("cannot try {}", self.name)))?,
        };
        let fault = match behaviour {
            Behaviour::Answered(status) if status < if is_strict { 400 } else { 500 } => {
                say(format!("Tried it: `web` answers {status} for {path}."));
                return Ok(());
            }
            Behaviour::Answered(status) => format!("answers {status} for {path}"),
            Behaviour::Ended(code) => code.map_or("is killed".to_owned(), |code| format!("ends with exit code {code}")),
            Behaviour::Silent => format!("does not answer on $PORT within {seconds} s"),
        };
        let is_missing = match behaviour {
            Behaviour::Ended(Some(0)) | Behaviour::Silent => false,
            // A server may have more than this machine, but a container has only its image.
            _ if self.lacks_part_of_system(&output) => matches!(surroundings, Surroundings::Image(_)),
            Behaviour::Ended(Some(126 | 127)) => true,
            Behaviour::Ended(_) | Behaviour::Answered(_) => {
                output.contains("bwrap: execvp") || self.lacks_declared_part(&output)
            }
        };
        let writes = ["ead-only file system", "unable to open database file"].iter().any(|sign| output.contains(sign));
        let help = if writes { "  name the folder that it writes to with --writable\n" } else { "" };
        let report = format!("in a trial without the network and your variables, `web` {fault}\n{output}{help}");
        if is_strict || is_missing && has_all {
            return Err(Error::Failed(format!("{report}  nothing was written; --no-check packs it all the same")));
        }
        say(format!(
            "warning: {report}  that is as it should be only if it needs a database, settings or files of its servers; --check makes it an error"
        ));
        Ok(())
    }
}

impl AppTrial<'_> {
    /// Also returns the app's last lines. `Unsupported`: it cannot be tried here.
    fn run(&self, surroundings: Surroundings<'_>, arguments: [&str; 2]) -> Result<(Behaviour, String)> {
        if self.app.processes.iter().all(|process| process.name != "web") {
            return Err(Error::Unsupported("it has no process `web`".to_owned()));
        }
        let mut bwrap = self.sandbox()?;
        let inner = match surroundings {
            Surroundings::Host { .. } => Vec::new(),
            Surroundings::Image(image) => {
                bwrap.arg("--bind").arg(self.unpack(image)?).arg("/image");
                let shared =
                    ["/dev", "/proc", "/tmp", "/launcher", &format!("/opt/{}", self.app.name)].map(str::to_owned);
                let mut words = ["/bwrap", "--unshare-user", "--bind", "/image", "/"].map(str::to_owned).to_vec();
                words.extend(shared.into_iter().flat_map(|path| ["--dev-bind".to_owned(), path.clone(), path]));
                words.extend(
                    image.environment().into_iter().flat_map(|(name, value)| ["--setenv".to_owned(), name, value]),
                );
                words
            }
        };
        bwrap.args(["--", "/regrow", "trial"]).args(arguments).arg("--").args(inner).args(["/launcher", "run", "web"]);
        let log = self.scratch.root().join("trial.log");
        let ended = bwrap
            .stdin(Stdio::null())
            .stderr(File::create(&log).cannot("create", &log)?)
            .output()
            .cannot("run", Path::new("bwrap"))?;
        let output = last_lines(&log).cannot("read", &log)?;
        let has_sandbox = !output.contains("| bwrap: ") || output.contains("bwrap: execvp");
        match serde_json::from_slice(&ended.stdout) {
            Ok(behaviour) if has_sandbox => Ok((behaviour, output)),
            _ => Err(Error::Unsupported(format!("its sandbox does not start\n{}", output.trim_end()))),
        }
    }

    fn bwrap(&self) -> Result<Command> {
        let help = "that needs bubblewrap; in a build, name `bwrap` in `programs`";
        let mut bwrap = Command::new(crate::bwrap::locate().ok_or_else(|| Error::Unsupported(help.to_owned()))?);
        bwrap.env_clear().env(MARK, self.scratch.root()).env("LANG", "C.UTF-8");
        bwrap.args(["--unshare-all", "--unshare-user", "--uid", USER, "--gid", USER, "--hostname", "localhost"]);
        bwrap.args(["--die-with-parent", "--new-session", "--cap-drop", "ALL"]);
        Ok(bwrap)
    }

    fn sandbox(&self) -> Result<Command> {
        let (AppTrial { scratch, app: App { name, .. }, staged }, mut bwrap) = (self, self.bwrap()?);
        let own = scratch.folder("trial")?;
        let home = format!("/var/lib/{name}");
        let installed = Path::new("/opt").join(name);
        mount_host(&mut bwrap);
        // Inside another sandbox, the kernel mounts no new /proc.
        let has_own_proc =
            program::output(self.bwrap()?.args(["--ro-bind", "/", "/", "--proc", "/proc", "true"]), "").is_ok();
        bwrap.args(if has_own_proc { &["--proc"][..] } else { &["--bind", "/proc"] }).arg("/proc");
        bwrap.args(["--dev", "/dev", "--tmpfs", "/tmp", "--tmpfs", &home]);
        tree::write(&own, "passwd", &format!("{name}:x:{USER}:{USER}::{home}:/bin/sh\n"), false)?;
        tree::write(&own, "hosts", "127.0.0.1 localhost\n::1 localhost\n", false)?;
        let mut shown = vec![
            (own.join("passwd"), PathBuf::from("/etc/passwd")),
            (own.join("hosts"), "/etc/hosts".into()),
            (bwrap.get_program().into(), "/bwrap".into()),
            (std::env::current_exe().cannot("find", Path::new("regrow"))?, "/regrow".into()),
            (staged.root.join("usr/bin").join(name), "/launcher".into()),
            (staged.home.clone(), installed.clone()),
        ];
        // The dependencies are for the interpreters that have installed them, which may be a version manager's.
        let is_packed = |folder: &Path| self.app.options.runtime.as_ref().is_some_and(|it| folder.starts_with(it));
        let folders = staged
            .interpreters
            .iter()
            .filter(|it| !is_packed(it) && !SYSTEM_PATH.split(':').any(|usual| *it == Path::new(usual)));
        shown.extend(folders.clone().filter_map(|it| it.parent()).map(|prefix| (prefix.into(), prefix.into())));
        let path = String::from_iter(folders.map(|folder| format!("{}:", folder.display()))) + SYSTEM_PATH;
        bwrap.args(shown.into_iter().flat_map(|(source, target)| ["--ro-bind".into(), source, target]));
        for (number, folder) in staged.writable.iter().enumerate() {
            let source = staged.home.join(folder);
            let copy = scratch.folder(&format!("writable-{number}"))?;
            tree::copy(&source, &tree::list_all(&source)?, &copy)?;
            bwrap.arg("--bind").arg(copy).arg(installed.join(folder));
        }
        bwrap.envs([("PATH", path), ("HOME", home), ("PORT", PORT.to_string())]);
        Ok(bwrap)
    }

    /// Returns the folder with its files, after it has checked their interpreters.
    fn unpack(&self, image: &Archive) -> Result<PathBuf> {
        if !image.is_for_this_machine() {
            return Err(Error::Unsupported("its base is for another architecture".to_owned()));
        }
        let root = self.scratch.root().join("trial-image");
        image.flatten(self.scratch, &root).map_err(|error| Error::Unsupported(error.to_string()))?;
        let compiled = self
            .staged
            .python_minor
            .and_then(|minor| Declared::parse(Language::Python, "a compiled module", &format!("3.{minor}")));
        for declared in self.staged.declared.iter().chain(&compiled).filter(|it| !self.app.has_runtime_for(it.language))
        {
            let mut bwrap = self.bwrap()?;
            bwrap.arg("--bind").arg(&root).args(["/", "--dev", "/dev"]);
            bwrap.args(image.environment().iter().flat_map(|(name, value)| ["--setenv", name, value]));
            let found = Interpreter::ask(declared.language, |program, arguments| {
                bwrap.arg(program).args(arguments);
                bwrap
            });
            if let Some(why) = found.and_then(|found| declared.objection(&found, "the base image")) {
                return Err(Error::Input(format!("{why}: choose another base, or add --no-check")));
            }
        }
        Ok(root)
    }
}

fn last_lines(log: &Path) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(BYTES_READ)))?;
    file.take(BYTES_READ).read_to_end(&mut bytes)?;
    let lines = Vec::from_iter(String::from_utf8_lossy(&bytes).lines().map(|line| format!("  | {line}\n")));
    Ok(lines[lines.len().saturating_sub(LINES_SHOWN)..].concat())
}
