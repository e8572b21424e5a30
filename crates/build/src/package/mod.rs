//! An app as `.deb` and `.rpm`, with a systemd unit for each type of process. `dpkg-deb` and `rpmbuild` write the files.

mod deb;
mod repository;
mod rpm;
mod service;

pub use repository::Repository;

use crate::app::trial::Surroundings;
use crate::app::{App, Language, Staged, source_date};
use crate::error::{Error, Result};
use crate::{Scratch, tree};
use serde::Serialize;
use std::path::{Path, PathBuf};

/// A format of packages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// For Debian and Ubuntu.
    Deb,
    /// For Fedora, Red Hat and SUSE.
    Rpm,
}

/// The metadata of a package.
#[derive(Clone, Debug, Serialize)]
pub struct Package {
    /// The app that is packed.
    #[serde(flatten)]
    pub app: App,
    /// In a form that both formats take.
    pub version: String,
    #[serde(skip)]
    maintainer: String,
    #[serde(skip)]
    depends: Vec<String>,
    /// Its user may be one that the server has already.
    #[serde(skip)]
    has_chosen_user: bool,
}

impl Package {
    /// `version`: default that of `package.json`, else `0.0.0`. `depends`: more packages that it needs.
    pub fn new(app: App, version: Option<&str>, maintainer: &str, depends: &[String]) -> Result<Package> {
        let of_node = || crate::app::node::manifest(&app.folder)["version"].as_str().map(str::to_owned);
        let given = version.map(str::to_owned).or_else(of_node).unwrap_or_else(|| "0.0.0".to_owned());
        // In both formats `1.0~rc1` is older than `1.0`.
        let version = given.trim_start_matches('v').replace('-', "~");
        let has_only = |text: &str, more: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c));
        if !version.starts_with(|c: char| c.is_ascii_digit()) || !has_only(&version, ".+~") || version.contains("..") {
            let help = "begin it with a digit, and use letters, digits and . + - ~";
            return Err(Error::Input(format!("`{given}` is not the version of a package: {help}")));
        }
        if maintainer.trim().is_empty() || maintainer.contains(char::is_control) {
            return Err(Error::Input("the maintainer is not one line: write `Name <address>`".to_owned()));
        }
        if let Some(name) = depends.iter().find(|it| !it.starts_with(char::is_alphanumeric) || !has_only(it, ".+-_")) {
            return Err(Error::Input(format!("`{name}` is not the name of a package: give --depends once for each")));
        }
        Ok(Package {
            app,
            version,
            maintainer: maintainer.to_owned(),
            depends: depends.to_vec(),
            has_chosen_user: false,
        })
    }

    /// Lets the app run as another user than its own.
    pub fn set_user(&mut self, user: &str) -> Result<()> {
        let is_plain = user.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_'));
        if !is_plain || user.len() > 32 || !user.starts_with(char::is_alphabetic) || user == "root" {
            return Err(Error::Input(format!(
                "`{user}` cannot be the app's user: use up to 32 of a-z, 0-9, - and _, and not root"
            )));
        }
        self.app.user = user.to_owned();
        self.has_chosen_user = true;
        Ok(())
    }

    /// Writes a file for each format into `folder`, and returns their paths. The same source gives the same bytes.
    pub fn build(&self, scratch: &Scratch, formats: &[Format], folder: &Path) -> Result<Vec<PathBuf>> {
        Package { app: self.app.with_fetched_runtime(scratch)?, ..self.clone() }.pack(scratch, formats, folder)
    }

    fn pack(&self, scratch: &Scratch, formats: &[Format], folder: &Path) -> Result<Vec<PathBuf>> {
        let time = source_date()?;
        let real = folder.canonicalize().unwrap_or_default();
        let is_package = |path: &Path| path.extension().is_some_and(|end| end == "deb" || end == "rpm");
        let is_own =
            |path: &Path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&self.app.name));
        let staged = self.app.stage(scratch, &|path| {
            is_package(path) && (path.parent() == Some(&real) || is_own(path)) || Repository::is_at(path)
        })?;
        self.app.try_out(scratch, &staged, Surroundings::Host { is_incomplete: !self.depends.is_empty() })?;
        service::add_files(&self.app, &staged.root)?;
        tree::set_mode(&staged.root, &tree::Entry::Folder)?;
        for (path, entry) in tree::list_all(&staged.root)? {
            tree::set_mode(&staged.root.join(path), &entry)?;
        }
        let build = |format: &Format| match format {
            Format::Deb => deb::build(scratch, self, &staged, time),
            Format::Rpm => rpm::build(scratch, self, &staged, time),
        };
        let built = formats.iter().map(build).collect::<Result<Vec<PathBuf>>>()?;
        let deliver = |file: PathBuf| {
            let target = folder.join(file.file_name().unwrap_or_default());
            scratch.replace_file(&target, |new| tree::rename(&file, new)).map(|()| target)
        };
        built.into_iter().map(deliver).collect()
    }

    /// The packages that it needs, in the syntax of a format.
    fn dependencies(&self, format: Format, staged: &Staged) -> String {
        let languages = Vec::from_iter(self.app.interpreted().into_iter().filter(|it| !self.app.has_runtime_for(*it)));
        let npm = (self.app.needs_npm() && languages.contains(&Language::Node)).then_some(&("npm", "npm"));
        let libc = staged.is_native.then_some(&("libc6", "glibc"));
        let interpreters = languages.iter().copied().flat_map(Language::interpreters).chain(npm).chain(libc);
        let mut all: Vec<String> = match format {
            Format::Deb => interpreters.map(|names| names.0).chain(["passwd"]).map(str::to_owned).collect(),
            Format::Rpm => {
                interpreters.map(|names| names.1).chain(["shadow-utils", "util-linux"]).map(str::to_owned).collect()
            }
        };
        all.extend(staged.python_minor.map(|minor| match format {
            Format::Deb => format!("python3 (>= 3.{minor}), python3 (<< 3.{})", minor + 1),
            Format::Rpm => format!("python(abi) = 3.{minor}"),
        }));
        for declared in staged.declared.iter().filter(|it| languages.contains(&it.language)) {
            let series = declared.series();
            let bounds =
                series.start.map(|it| (">=", ">=", it)).into_iter().chain(series.end.map(|it| ("<<", "<", it)));
            all.extend(bounds.filter_map(|(deb, rpm, series)| match (format, declared.language) {
                (_, Language::Python) if staged.python_minor.is_some() => None,
                (Format::Deb, Language::Python) => Some(format!("python3 ({deb} 3.{series})")),
                (Format::Rpm, Language::Python) => Some(format!("python3 {rpm} 3.{series}")),
                (Format::Deb, Language::Node) => Some(format!("nodejs ({deb} {series})")),
                // The epochs of these packages differ between their makers.
                (Format::Rpm, Language::Node) | (_, Language::Ruby | Language::Go | Language::Rust) => None,
            }));
        }
        [all, self.depends.clone()].concat().join(", ")
    }
}
