//! Pinned tools. Each is unpacked once into `CACHE/tools/SHA256`.
//!
//! A tool from an image runs in `bwrap`, with the image's files as its root. So it needs no container and no daemon, and its
//! files belong to the user who runs it.

use crate::confinement::{Confinement, own_home};
use crate::download::download;
use regrow_build::bwrap::in_front_of_path;
use regrow_build::bwrap::{NETWORK_SETTINGS, SYSTEM_PATH, mount, mount_host, mount_settings};
use regrow_build::cache::{Cache, Sha256};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::image::Archive;
use regrow_build::{Scratch, docker, program, tree};
use regrow_model::Name;
use regrow_model::spec::{Tool, ToolSource};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where a sandbox has the spec's folder.
pub(crate) const WORK: &str = "/work";

/// A tool in the cache.
pub struct Installed {
    /// Its files.
    pub folder: PathBuf,
    pub(crate) program: String,
    pub(crate) layout: Layout,
    confinement: Option<Confinement>,
}

pub(crate) enum Layout {
    /// The folder with its programs, relative to its files.
    Archive(&'static str),
    /// The variables that the image sets.
    Image(Vec<(String, String)>),
}

/// Finds a tool in the cache, or fetches it.
pub fn install(cache: &Cache, name: &Name, tool: &Tool) -> Result<Installed> {
    let program = tool.program.clone().unwrap_or_else(|| name.to_string());
    find(cache, program, tool).map_err(|error| error.of(format!("tool {name}")))
}

fn find(cache: &Cache, program: String, tool: &Tool) -> Result<Installed> {
    let source = tool.source().ok_or_else(|| Error::Input("it has no source".to_owned()))?;
    let home = cache.folder("tools")?.join(pin(source, &program).as_str());
    if !home.exists() {
        let scratch = Scratch::new(cache)?;
        let new = scratch.folder("tool")?;
        match source {
            ToolSource::Download { url, sha256 } => {
                unpack(&scratch, &download(&scratch, url, sha256)?, &program, &new.join("files"))?;
            }
            ToolSource::Image(image) => flatten(&scratch, image, &new)?,
        }
        // After a power failure the folder must not be there with empty files.
        File::open(&new).and_then(|folder| Ok(rustix::fs::syncfs(folder)?)).cannot("write", &new)?;
        // Another command may have installed it meanwhile.
        fs::rename(&new, &home)
            .or_else(|error| home.metadata().map(drop).map_err(|_| error))
            .cannot("create", &home)?;
    }
    let folder = home.join("files");
    let layout = match source {
        ToolSource::Download { .. } => {
            let found = ["bin", ""].into_iter().find(|bin| folder.join(bin).join(&program).is_file());
            let help = "at its top or in bin/: name it with `program`";
            Layout::Archive(found.ok_or_else(|| Error::Input(format!("its archive has no `{program}` {help}")))?)
        }
        ToolSource::Image(_) => {
            let read = fs::read(home.join("environment.json")).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
            Layout::Image(read.cannot("read", &home)?)
        }
    };
    Ok(Installed { folder, program, layout, confinement: Confinement::of(tool) })
}

/// Removes all tools from the cache.
pub fn remove_all(scratch: &Scratch) -> Result<()> {
    // Done in one step, so that no partial tool can remain.
    tree::rename(&scratch.cache().folder("tools")?, &scratch.root().join("tools"))
}

/// The hash that identifies the files of a tool.
pub(crate) fn pin(source: ToolSource<'_>, program: &str) -> Sha256 {
    let digest = match source {
        ToolSource::Download { sha256, .. } => sha256,
        ToolSource::Image(image) => image.rsplit(':').next().unwrap_or(image),
    };
    Sha256::of(format!("{} {program}", digest.to_lowercase()).as_bytes())
}

impl Installed {
    /// Replaces this process with the tool, and returns only if that fails. `root`: the spec's folder.
    pub fn exec(&self, root: &Path, arguments: &[OsString]) -> Error {
        match self.command(root) {
            Ok(mut command) => {
                let source = command.args(arguments).exec();
                program::not_started(&command, &source)
            }
            Err(error) => error,
        }
    }

    /// Its program, if it runs outside a sandbox.
    pub(crate) fn plain_program(&self) -> Option<PathBuf> {
        match (&self.layout, &self.confinement) {
            (Layout::Archive(bin), None) => Some(self.folder.join(bin).join(&self.program)),
            (Layout::Archive(_), Some(_)) | (Layout::Image(_), _) => None,
        }
    }

    fn command(&self, root: &Path) -> Result<Command> {
        if let Some(program) = self.plain_program() {
            let mut command = Command::new(&program);
            command.env("PATH", in_front_of_path(regrow_sys::file::folder_of(&program)));
            return Ok(command);
        }
        let here = std::env::current_dir().cannot("find", Path::new("."))?;
        let (shown, below) = here.strip_prefix(root).map_or((&*here, Path::new("")), |below| (root, below));
        let bwrap = regrow_build::bwrap::locate()
            .ok_or_else(|| Error::Failed("this tool needs the package bubblewrap".to_owned()))?;
        let (mut bwrap, home, work, prefix) = match &self.layout {
            Layout::Archive(bin) => {
                (self.on_host(&bwrap, bin)?, own_home()?, shown, &["env", "--default-signal=INT"][..])
            }
            Layout::Image(environment) => {
                (self.in_image(&bwrap, environment)?, "/tmp".into(), Path::new(WORK), &[][..])
            }
        };
        bwrap.args(["--unshare-user", "--unshare-pid", "--die-with-parent", "--cap-drop", "ALL"]);
        bwrap.args(["--proc", "/proc", "--dev", "/dev", "--bind"]).args([shown, work]);
        if let Some(confinement) = &self.confinement {
            confinement.apply(&mut bwrap, &home)?;
            self.mount_user(&mut bwrap, &home)?;
        }
        bwrap.arg("--chdir").arg(work.join(below).components().as_path()).arg("--").args(prefix).arg(&self.program);
        Ok(bwrap)
    }

    /// Ctrl-C reaches only the tool, which may have to save its state.
    fn on_host(&self, program: &Path, bin: &str) -> Result<Command> {
        let mut bwrap = Command::new("/usr/bin/env");
        bwrap.arg("--ignore-signal=INT").arg(program).args(["--tmpfs", "/tmp", "--dir"]).arg(own_home()?);
        mount_host(&mut bwrap);
        mount_settings(&mut bwrap, &NETWORK_SETTINGS);
        mount(&mut bwrap, &self.folder, &self.folder);
        bwrap.args(["--setenv", "PATH", &format!("{}:{SYSTEM_PATH}", self.folder.join(bin).display())]);
        Ok(bwrap)
    }

    fn in_image(&self, program: &Path, environment: &[(String, String)]) -> Result<Command> {
        let mut bwrap = Command::new(program);
        self.mount_root(&mut bwrap)?;
        self.mount_resolver(&mut bwrap);
        bwrap.args([
            "--tmpfs",
            "/tmp",
            "--setenv",
            "HOME",
            "/tmp",
            "--setenv",
            "TMPDIR",
            "/tmp",
            "--setenv",
            "PATH",
            SYSTEM_PATH,
        ]);
        bwrap.args(environment.iter().flat_map(|(name, value)| ["--setenv", name, value]));
        Ok(bwrap)
    }

    /// ssh finds its keys by `/etc/passwd`, not by `HOME`.
    fn mount_user(&self, bwrap: &mut Command, home: &Path) -> Result<()> {
        let (user, group) = (rustix::process::getuid().as_raw(), rustix::process::getgid().as_raw());
        let line = format!(
            "{}:x:{user}:{group}::{}:/bin/sh\n",
            std::env::var("USER").unwrap_or_else(|_| "user".to_owned()),
            home.display()
        );
        let file = self.folder.with_file_name(format!("passwd-{:.12}", Sha256::of(line.as_bytes()).as_str()));
        if !file.exists() {
            regrow_sys::file::replace_with(&file, |new| new.write_all(line.as_bytes())).cannot("write", &file)?;
        }
        if matches!(self.layout, Layout::Archive(_)) || self.folder.join("etc/passwd").is_file() {
            mount(bwrap, &file, Path::new("/etc/passwd"));
        }
        bwrap.args(["--setenv", "HOME"]).arg(home);
        Ok(())
    }

    /// Shows an image's files, read-only, entry by entry, so that the root can take more mounts.
    pub(crate) fn mount_root(&self, bwrap: &mut Command) -> Result<()> {
        for entry in fs::read_dir(&self.folder).cannot("read", &self.folder)?.flatten() {
            if !["proc", "dev", "sys", "tmp", "work", "tools"].iter().any(|own| entry.file_name() == *own) {
                mount(bwrap, &entry.path(), &Path::new("/").join(entry.file_name()));
            }
        }
        Ok(())
    }

    /// Lets an image look up host names as this machine does.
    pub(crate) fn mount_resolver(&self, bwrap: &mut Command) {
        bwrap.args(RESOLVER.iter().flat_map(|file| ["--ro-bind-try", file, file]));
    }
}

const RESOLVER: [&str; 2] = ["/etc/resolv.conf", "/etc/hosts"];

/// Unpacks an archive, without a single folder at its top. Any other file is the program itself.
fn unpack(scratch: &Scratch, file: &Path, program: &str, target: &Path) -> Result<()> {
    let folder = scratch.folder("unpacked")?;
    let mut start = Vec::new();
    File::open(file).and_then(|file| file.take(512).read_to_end(&mut start)).cannot("read", file)?;
    let compressed: [&[u8]; 4] = [b"\x1f\x8b", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"BZh"];
    if start.starts_with(b"PK\x03\x04") {
        program::output(scratch.command("unzip").arg("-qo").arg(file).arg("-d").arg(&folder), "")?;
    } else if compressed.iter().any(|magic| start.starts_with(magic)) || start.get(257..262) == Some(b"ustar") {
        let mut tar = scratch.command("tar");
        program::output(
            tar.args(["--no-same-owner", "--no-same-permissions", "-xf"]).arg(file).arg("-C").arg(&folder),
            "",
        )?;
    } else {
        fs::copy(file, folder.join(program)).cannot("copy", file)?;
    }
    let top: Vec<PathBuf> =
        fs::read_dir(&folder).cannot("read", &folder)?.flatten().map(|entry| entry.path()).collect();
    let files = match &top[..] {
        [only] if only.is_dir() && !only.is_symlink() && !only.ends_with("bin") => only,
        _ => &folder,
    };
    // Zip files from Windows have no modes.
    if files.join(program).is_file() && !files.join(program).is_symlink() {
        tree::set_mode(&files.join(program), &tree::Entry::File { is_executable: true })?;
    }
    fs::rename(files, target).cannot("create", target)
}

fn flatten(scratch: &Scratch, image: &str, home: &Path) -> Result<()> {
    let (archive, files) = (Archive::of_docker(scratch, &docker::pulled(scratch, image)?)?, home.join("files"));
    archive.flatten(scratch, &files)?;
    for file in RESOLVER.map(|file| file.trim_start_matches('/')) {
        tree::remove(&tree::place(&files, Path::new(file))?)?;
        tree::write(&files, file, "", false)?;
    }
    tree::write(home, "environment.json", &serde_json::json!(archive.environment()).to_string(), false)
}
