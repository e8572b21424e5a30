//! An app with a Procfile, and the tree of files that runs it: `/opt/APP` with its dependencies, and `/usr/bin/APP`.

mod django_image;
mod fetched_runtime;
mod installer;
mod interpreter;
mod language;
mod missing;
pub(crate) mod node;
pub mod probe;
pub mod procfile;
mod programs;
mod python;
mod python_cache;
mod ruby;
mod shell;
mod slug;
mod slug_image;
mod sources;
pub(crate) mod trial;
mod writable;

pub use installer::LocalOptions;
pub use language::Language;
pub use procfile::Process;
pub use slug::{Slug, SlugFile};
pub use slug_image::{ImageFacts, ImageOptions};
pub use sources::SourceFiles;

use crate::Scratch;
use crate::error::{Cannot, Error, Result};
use crate::tree::{self, Entry, Listing};
use installer::Installer;
use interpreter::{Declared, Interpreter};
use regrow_text::shell::quoted;
use serde::Serialize;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// Patterns of files that are never packed: version control, local secrets, and files that are installed anew.
pub(crate) const NEVER: [&str; 8] =
    [".git", ".hg", ".regrow", ".regrow-*", ".env", ".env*.local", "__pycache__", ".DS_Store"];

/// Users and groups of common systems. An app with such a name gets another user.
const ACCOUNTS: &str = "adm admin audio backup bin cdrom daemon debian dialout dip disk docker ec2-user fax floppy ftp games halt input irc \
    kmem kvm list lock lp lxd mail man news nobody nogroup operator plugdev proxy regrow render sasl shadow shutdown src sshd staff sudo sync \
    sys tape tty ubuntu users utmp uucp video voice wheel www-data";

/// The user's options for an app.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Default: the name of its folder.
    pub name: Option<String>,
    /// Patterns of files to leave out, beside those in `.slugignore`.
    pub exclude: Vec<String>,
    /// A folder with `bin/`, such as an unpacked Node.js. It installs the dependencies, is packed, and runs the app.
    pub runtime: Option<PathBuf>,
    /// The runtime that the app declares is fetched from here, and takes the place of `runtime`.
    pub runtime_channel: Option<crate::conda::Channel>,
    /// The folder has its dependencies already.
    pub is_installed: bool,
    /// Folders in which it may create files.
    pub writable: Vec<String>,
    /// How the result is tried.
    pub check: TrialMode,
}

/// How much a trial asks of an app.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum TrialMode {
    /// There is no trial, and any version of an interpreter will do.
    Off,
    /// It fails if a program or a module that the app declares is missing.
    #[default]
    Lenient,
    /// It fails unless this path is answered.
    Strict(String),
}

/// An app that was read and checked.
#[derive(Clone, Debug, Serialize)]
pub struct App {
    /// The name of its package and its command.
    pub name: String,
    /// The user of its package.
    pub user: String,
    /// The languages detected from its files.
    pub languages: Vec<Language>,
    /// The entries of its Procfile.
    pub processes: Vec<Process>,
    #[serde(skip)]
    pub(crate) folder: PathBuf,
    #[serde(skip)]
    pub(crate) options: Options,
}

/// The files of an app as they are installed.
pub(crate) struct Staged {
    pub(crate) root: PathBuf,
    /// `opt/APP` in it.
    pub(crate) home: PathBuf,
    /// Paths from there, outer ones first.
    pub(crate) writable: Vec<PathBuf>,
    pub(crate) declared: Vec<Declared>,
    /// The folders of those that this machine has.
    interpreters: Vec<PathBuf>,
    /// It has machine code.
    pub(crate) is_native: bool,
    /// Its machine code is for this version of Python 3 only.
    pub(crate) python_minor: Option<u32>,
}

impl App {
    /// Reads the Procfile of a folder.
    pub fn read(folder: &Path, mut options: Options) -> Result<App> {
        let folder = real_folder(folder)?;
        options.runtime = options.runtime.as_deref().map(runtime_folder).transpose()?;
        let of_folder =
            || folder.file_name().unwrap_or_default().to_string_lossy().to_lowercase().replace(['_', '.'], "-");
        let name = options.name.clone().unwrap_or_else(of_folder);
        let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        if !is_plain || !(2..=32).contains(&name.len()) || !name.starts_with(char::is_alphabetic) || name == "root" {
            let rule = "use 2 to 32 of a-z, 0-9 and -, with a letter first";
            return Err(Error::Input(format!("`{name}` cannot name a package and its user: with --name, {rule}")));
        }
        let ignored = match regrow_text::read(&folder.join(".slugignore")) {
            Err(error) if error.is_missing() => String::new(),
            read => read?,
        };
        let patterns = ignored.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        options.exclude.extend(patterns.map(str::to_owned));
        let user = if ACCOUNTS.split(' ').any(|taken| taken == name) { format!("app-{name}") } else { name.clone() };
        Ok(App { name, user, languages: Language::of(&folder), processes: procfile::read(&folder)?, folder, options })
    }

    /// Whether `--runtime` takes the place of a language's packages. One without any known interpreter is taken for all.
    pub(crate) fn has_runtime_for(&self, language: Language) -> bool {
        let Some(runtime) = &self.options.runtime else { return false };
        let known = [(Language::Node, "bin/node"), (Language::Python, "bin/python3"), (Language::Ruby, "bin/ruby")];
        let packed = Vec::from_iter(known.iter().filter(|(_, file)| runtime.join(file).exists()).map(|(it, _)| *it));
        packed.is_empty() || packed.contains(&language)
    }

    /// Returns the declared versions, and the folders of the interpreters that there are.
    fn check_interpreters(&self, installer: &Installer<'_>) -> Result<(Vec<Declared>, Vec<PathBuf>)> {
        let mut all = Vec::new();
        let mut folders = Vec::new();
        for language in self.interpreted().into_iter().filter(|_| self.options.check != TrialMode::Off) {
            let declared = Declared::read(language, &self.folder);
            let found = Interpreter::ask(language, |program, arguments| installer.command(program, arguments));
            if let Some(why) =
                declared.as_ref().zip(found.as_ref()).and_then(|(it, found)| it.objection(found, installer.place()))
            {
                return Err(Error::Input(format!(
                    "{why}\n  pack the right one with --runtime, or accept this one with --no-check"
                )));
            }
            all.extend(declared);
            folders.extend(found.map(|it| it.folder));
        }
        Ok((all, folders))
    }

    /// Every user of a server can read what is installed. A file that is closed while most are open was closed on purpose;
    /// if most are closed, that is only the umask.
    pub(crate) fn refuse_private_files(folder: &Path, listing: &Listing) -> Result<()> {
        let is_private = |path: &&PathBuf| folder.join(path).metadata().is_ok_and(|it| it.mode() & 0o044 == 0);
        let files = listing.iter().filter(|(_, entry)| matches!(entry, Entry::File { .. })).map(|(path, _)| path);
        let (private, public): (Vec<_>, Vec<_>) = files.partition(is_private);
        match private.first().filter(|_| private.len() <= public.len()) {
            Some(path) => Err(Error::Input(format!(
                "only its owner may read `{0}`, but every user could read it once it is installed\n  \
                 leave it out with `--exclude {0}`, or allow that with `chmod a+r`",
                path.display()
            ))),
            None => Ok(()),
        }
    }

    /// Copies the app, and installs its dependencies in the copy. `results`: files that the command itself writes.
    pub(crate) fn stage(&self, scratch: &Scratch, results: &dyn Fn(&Path) -> bool) -> Result<Staged> {
        let root = scratch.folder("root")?;
        let home = root.join("opt").join(&self.name);
        let cache = scratch.cache().root().canonicalize().unwrap_or_default();
        let installed = self.languages.iter().flat_map(|it| it.installed()).filter(|_| !self.options.is_installed);
        let own = self.options.exclude.iter().map(String::as_str);
        let patterns: Vec<&str> = NEVER.into_iter().chain(installed.copied()).chain(own).collect();
        let skip = |path: &Path| {
            let whole = self.folder.join(path);
            patterns.iter().any(|pattern| tree::matches(pattern, path)) || whole == cache || results(&whole)
        };
        let mut listing = tree::list(&self.folder, Path::new(""), &skip)?;
        // Git has no empty folders, so they differ between checkouts. Those with files are created for their files.
        listing.retain(|_, entry| *entry != Entry::Folder);
        App::refuse_private_files(&self.folder, &listing)?;
        std::fs::create_dir_all(&home).cannot("create", &home)?;
        tree::copy(&self.folder, &listing, &home)?;
        let installer = Installer {
            scratch,
            home: &home,
            runtime: self.options.runtime.as_deref(),
            compiles_assets: true,
            options: &LocalOptions::default(),
        };
        let (declared, interpreters) = self.check_interpreters(&installer)?;
        installer.prepare()?;
        for language in self.languages.iter().filter(|_| !self.options.is_installed) {
            let installed = language.install(&installer);
            installed.map_err(|error| error.of(format!("cannot install the dependencies of {}", self.name)))?;
        }
        if self.interpreted().contains(&Language::Python) {
            python::add_alias(&home)?;
        }
        let writable = self.create_writable(&home)?;
        // The installation needs it, and it may hold the token of a registry.
        tree::remove(&home.join(".npmrc"))?;
        tree::write(&root, &format!("usr/bin/{}", self.name), &self.launcher(&home), true)?;
        let listing = tree::list_all(&root)?;
        self.check_links(&listing)?;
        let mut files = listing.iter().filter(|(_, entry)| matches!(entry, Entry::File { .. })).map(|(path, _)| path);
        let python_minor = files.clone().find_map(|path| {
            let name = path.to_str()?.strip_suffix(".so").filter(|_| !self.has_runtime_for(Language::Python))?;
            name.split_once(".cpython-3")?.1.split('-').next()?.parse().ok()
        });
        let is_native = files.any(|path| is_machine_code(&root.join(path)));
        Ok(Staged { root, home, writable, declared, interpreters, is_native, python_minor })
    }

    /// A relative link out of the app, such as one to a sibling's library, would lead nowhere on the server.
    fn check_links(&self, listing: &Listing) -> Result<()> {
        for (path, entry) in listing {
            let Entry::Link(target) = entry else { continue };
            let inner: PathBuf = path.iter().skip(2).collect();
            let step = |depth: usize, part: Component<'_>| match part {
                Component::ParentDir => depth.checked_sub(1),
                Component::Normal(_) => Some(depth + 1),
                Component::CurDir | Component::RootDir | Component::Prefix(_) => Some(depth),
            };
            if target.components().try_fold(inner.iter().skip(1).count(), step).is_none() {
                let inner = inner.display();
                let target = target.display();
                let name = &self.name;
                let help = "copy the files into the app, or leave the link out with --exclude";
                return Err(Error::Input(format!("the link {inner} leads out of {name}, to {target}: {help}")));
            }
        }
        Ok(())
    }

    fn launcher(&self, home: &Path) -> String {
        let mut settings = format!("app={}\nuser={}\n", self.name, self.user);
        settings +=
            "\n# Sets the command of a process type, and its place in the Procfile.\nprocess() {\n    case $1 in\n";
        for (place, process) in self.processes.iter().enumerate() {
            let mut line = process.shell_line();
            if node::refuses_blocked_ports(home, &process.command) {
                line.insert_str(0, "[ \"$PORT\" != 6000 ] || PORT=3000; ");
            }
            settings += &format!("    {}) place={place} line={} ;;\n", process.name, quoted(&line));
        }
        let types: Vec<&str> = self.processes.iter().map(|process| process.name.as_str()).collect();
        settings += &format!("    *) return 1 ;;\n    esac\n}}\ntypes='{}'\n", types.join(" "));
        include_str!("launcher.sh").replacen(
            "app='' user='' types='' place='' line='' # Replaced for each app.\n",
            &settings,
            1,
        )
    }
}

pub(crate) fn real_folder(path: &Path) -> Result<PathBuf> {
    let found = path.canonicalize().ok().filter(|path| path.is_dir());
    found.ok_or_else(|| Error::Input(format!("there is no folder {}", path.display())))
}

fn runtime_folder(path: &Path) -> Result<PathBuf> {
    let found = Some(real_folder(path)?).filter(|runtime| runtime.join("bin").is_dir());
    found.ok_or_else(|| Error::Input(format!("the runtime {} has no folder bin", path.display())))
}

/// The time of packed files: `SOURCE_DATE_EPOCH`, or a fixed one.
pub(crate) fn source_date() -> Result<u64> {
    match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(text) if !text.is_empty() => text.trim().parse::<u32>().map(u64::from).map_err(|_| {
            Error::Input(format!(
                "SOURCE_DATE_EPOCH is `{text}`: write seconds since 1970, as `git log -1 --format=%ct`"
            ))
        }),
        _ => Ok(tree::EPOCH),
    }
}

fn is_machine_code(file: &Path) -> bool {
    let mut magic = [0; 4];
    std::fs::File::open(file).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"\x7fELF"
}
