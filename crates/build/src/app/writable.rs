//! The folders of an installed app in which it may create files. Its packed files stay read-only there too.

use super::App;
use crate::error::{Cannot, Error, Result};
use crate::tree::{self, Entry};
use regrow_model::spec::inner_path;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// They count if all their packed files are like `.keep`. With others they may be code.
const USUAL: [&str; 6] = ["log", "logs", "media", "storage", "tmp", "uploads"];

/// The folders that a framework expects, by the file that shows it.
const OF_FRAMEWORKS: [(&str, &[&str]); 2] =
    [("config/application.rb", &["log", "storage", "tmp", "tmp/pids"]), (".next", &[".next/cache"])];

impl App {
    /// Returns them with the folders in them. The app's own folder counts without those.
    pub(super) fn create_writable(&self, home: &Path) -> Result<Vec<PathBuf>> {
        let is_placeholder = |(path, entry): (&PathBuf, &Entry)| *entry == Entry::Folder || tree::matches(".*", path);
        let is_empty =
            |name: &&str| tree::list(home, Path::new(name), &|_| false).is_ok_and(|all| all.iter().all(is_placeholder));
        let expected =
            OF_FRAMEWORKS.iter().filter(|(sign, _)| home.join(sign).exists()).flat_map(|(_, all)| *all).copied();
        let is_behind_link = |name: &&str| Path::new(name).ancestors().any(|it| home.join(it).is_symlink());
        let mut all = BTreeSet::new();
        for name in USUAL
            .into_iter()
            .filter(is_empty)
            .chain(expected.filter(|it| !is_behind_link(it)))
            .chain(self.options.writable.iter().map(String::as_str))
        {
            let path = inner_path(name).filter(|path| {
                !is_behind_link(&name) && !home.join(path).is_file() && !name.contains(char::is_control)
            });
            let path = path.ok_or_else(|| {
                Error::Input(format!("--writable `{name}` is not a folder in the app: write one as `uploads`, or `.`"))
            })?;
            std::fs::create_dir_all(home.join(&path)).cannot("create", &path)?;
            let inner = tree::list(home, &path, &|_| path.as_os_str().is_empty())?;
            all.extend(
                inner.into_iter().filter(|(_, entry)| *entry == Entry::Folder).map(|(path, _)| path).chain([path]),
            );
        }
        Ok(Vec::from_iter(all))
    }
}
