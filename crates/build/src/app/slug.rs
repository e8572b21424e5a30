//! A slug: the files of an app, with its dependencies and its image, in a form that runs from any folder.

use super::installer::{ENVIRONMENT, Installer, LocalOptions};
use super::interpreter::{Declared, Interpreter};
use super::{ImageFacts, Language, NEVER, SourceFiles, runtime_folder, sources};
use crate::error::{Error, Result};
use crate::tree::{self, Entry, Listing};
use crate::{Scratch, program, say};
use regrow_model::app::{CopyFiles, LAUNCHER, TreeEntry};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A slug while it is built. The app's own folder is never written to.
pub struct Slug<'a> {
    pub(super) scratch: &'a Scratch,
    pub(super) folder: &'a Path,
    /// By their paths in the release.
    pub files: BTreeMap<String, SlugFile>,
    /// By their [`regrow_model::spec::ImageSource::key`].
    pub images: BTreeMap<String, ImageFacts>,
    /// The build that a node has yet to run.
    pub plan: Option<regrow_detect::BuildPlan>,
    /// For [`Slug::add_app`].
    pub local: LocalOptions,
    /// It is for this copy of the app, so neither it nor its builds get the app's files with secrets.
    pub copy: Option<CopyFiles>,
}

/// One file of a slug.
pub enum SlugFile {
    /// A regular file.
    File {
        /// Where it is on this machine.
        path: PathBuf,
        /// Whether its owner may run it.
        is_executable: bool,
    },
    /// A symbolic link, with its target.
    Link(String),
    /// A file that a node has built, and so has already.
    OnNode(TreeEntry),
}

impl<'a> Slug<'a> {
    /// An empty one for the app in `folder`.
    pub fn new(scratch: &'a Scratch, folder: &'a Path) -> Slug<'a> {
        Slug {
            scratch,
            folder,
            files: BTreeMap::new(),
            images: BTreeMap::new(),
            plan: None,
            local: LocalOptions::default(),
            copy: None,
        }
    }

    /// Adds the app's files, after its dependencies are installed if `installs`, and after `build` if that is not empty.
    pub fn add_app(&mut self, installs: bool, runtime: Option<&Path>, build: &[String]) -> Result<()> {
        let runtime = runtime.map(runtime_folder).transpose()?;
        let languages = Language::of(self.folder);
        let installed = if installs { &languages[..] } else { &[] };
        let mut root = self.folder.to_owned();
        let mut listing = self.sources(installed)?;
        if !installed.is_empty() {
            sources::check_count(&listing)?;
        }
        // What a Mac installs or compiles does not run on Linux.
        if !cfg!(feature = "agent") && (!installed.is_empty() || !build.is_empty()) {
            let help = "add `--build server`, or write `builder: {place: server}` in the spec";
            return Err(Error::Input(format!("the client builds no app on this machine\n  {help}")));
        }
        if !installed.is_empty() || !build.is_empty() || runtime.is_some() {
            root = self.scratch.folder("app")?;
            tree::copy(self.folder, &listing, &root)?;
            let installer = Installer {
                scratch: self.scratch,
                home: &root,
                runtime: runtime.as_deref(),
                compiles_assets: build.is_empty(),
                options: &self.local,
            };
            Slug::build(&installer, installed, build)?;
            let is_compiled = |path: &Path| self.local.compiles_byte_code && path.starts_with(super::python::VENDOR);
            let is_left_out =
                |path: &Path| !is_compiled(path) && NEVER.iter().any(|pattern| tree::matches(pattern, path));
            listing = tree::list(&root, Path::new(""), &is_left_out)?;
        }
        // The installation needs it, and it may hold the token of a registry.
        listing.retain(|path, _| !path.ends_with(".npmrc"));
        self.add("", &root, listing)?;
        if languages.is_empty() && runtime.is_none() { Ok(()) } else { self.add_text(LAUNCHER, ENVIRONMENT, true) }
    }

    /// Adds the app's files for a build on a node. `installs`: those that a developer has installed are left out.
    pub fn add_sources(&mut self, installs: bool) -> Result<()> {
        let listing = self.sources(&if installs { Language::of(self.folder) } else { Vec::new() })?;
        sources::check_count(&listing)?;
        self.add("", self.folder, listing)
    }

    /// Adds a file or a folder of the app, even if an ignore file names it.
    pub fn add_ignored(&mut self, path: &str) -> Result<()> {
        self.add("", self.folder, tree::list(self.folder, Path::new(path), &|inner| inner.ends_with(".git"))?)
    }

    /// The app's own files.
    pub fn source_files(&self) -> Result<SourceFiles<'a>> {
        Ok(SourceFiles::new(self.folder, &self.sources(&Language::of(self.folder))?))
    }

    /// The paths in the app's folder that are shipped, and that builds see.
    pub fn source_paths(&self) -> Result<Vec<PathBuf>> {
        Ok(self.sources(&[])?.into_keys().collect())
    }

    /// The app's files that stay out of its copy.
    pub fn withheld_paths(&self) -> Result<Vec<PathBuf>> {
        let mut listing = sources::list(self.folder, self.scratch.cache().root(), &[])?;
        listing.retain(|path, entry| *entry != Entry::Folder && self.withholds(path));
        Ok(listing.into_keys().collect())
    }

    /// Adds a file that is not in the app's folder, or replaces one that is.
    pub fn add_text(&mut self, name: &str, text: &str, is_executable: bool) -> Result<()> {
        let folder = self.scratch.root().join("generated");
        tree::write(&folder, name, text, is_executable)?;
        self.files.insert(name.to_owned(), SlugFile::File { path: folder.join(name), is_executable });
        Ok(())
    }

    fn build(installer: &Installer<'_>, languages: &[Language], command: &[String]) -> Result<()> {
        installer.prepare()?;
        for language in languages {
            say(format!("Installing the dependencies for {language:?}."));
            let found = || Interpreter::ask(*language, |program, arguments| installer.command(program, arguments));
            if let Some(why) =
                Declared::read(*language, installer.home).and_then(|it| it.objection(&found()?, installer.place()))
            {
                say(format!("warning: {why}: ship the right one with --runtime"));
            }
            language.install(installer).map_err(|error| error.of("cannot install the dependencies"))?;
        }
        if command.is_empty() {
            return Ok(());
        }
        say("Running `build`.");
        match program::status(&mut installer.launched(command))? {
            status if status.success() => Ok(()),
            status => {
                Err(Error::Failed(format!("`build` failed with {}; nothing was changed", program::ending(status))))
            }
        }
    }

    pub(super) fn sources(&self, languages: &[Language]) -> Result<Listing> {
        let mut listing = sources::list(self.folder, self.scratch.cache().root(), languages)?;
        listing.retain(|path, _| !self.withholds(path));
        Ok(listing)
    }

    fn withholds(&self, path: &Path) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.withholds(&path.to_string_lossy()))
    }

    pub(super) fn add(&mut self, prefix: &str, root: &Path, listing: Listing) -> Result<()> {
        let text = |path: &Path| {
            let not_text = || Error::Input(format!("the name {path:?} is not UTF-8: rename the file, or ignore it"));
            path.to_str().map(str::to_owned).ok_or_else(not_text)
        };
        for (path, entry) in listing {
            let file = match entry {
                Entry::Folder => continue,
                Entry::File { is_executable } => SlugFile::File { path: root.join(&path), is_executable },
                Entry::Link(target) => SlugFile::Link(text(&target)?),
            };
            self.files.insert(text(&Path::new(prefix).join(path))?, file);
        }
        Ok(())
    }
}
