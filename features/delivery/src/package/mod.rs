//! An app as `.deb` and `.rpm`, with a systemd unit for each type of process. `dpkg-deb` and `rpmbuild` write the files.

mod deb;
mod rpm;
mod service;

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
}

impl Package {
    /// `version`: default that of `package.json`, else `0.0.0`. `depends`: more packages that it needs.
    pub fn new(app: App, version: Option<&str>, maintainer: &str, depends: &[String]) -> Result<Package> {
        let of_node = || {
            let text = regrow_text::read(&app.folder.join("package.json")).ok()?;
            Some(serde_json::from_str::<serde_json::Value>(&text).ok()?["version"].as_str()?.to_owned())
        };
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
        Ok(Package { app, version, maintainer: maintainer.to_owned(), depends: depends.to_vec() })
    }

    /// Writes a file for each format into `folder`, and returns their paths. The same source gives the same bytes.
    pub fn build(&self, scratch: &Scratch, formats: &[Format], folder: &Path) -> Result<Vec<PathBuf>> {
        let (time, real) = (source_date()?, folder.canonicalize().unwrap_or_default());
        let is_package = |path: &Path| path.extension().is_some_and(|end| end == "deb" || end == "rpm");
        let is_own =
            |path: &Path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&self.app.name));
        let staged =
            self.app.stage(scratch, &|path| is_package(path) && (path.parent() == Some(&real) || is_own(path)))?;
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
        let languages = self.app.languages.iter().filter(|_| self.app.options.runtime.is_none());
        let interpreters = languages.copied().flat_map(Language::interpreters);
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
        [all, self.depends.clone()].concat().join(", ")
    }
}
