//! The files that the processes of a release have written into it, or into their home folders. All functions block.

use super::DeployFolder;
use super::carry_over::links_to_shared;
use crate::decide::written::path_to_keep;
use regrow_model::app::written::{counts_in_home, is_scratch};
use regrow_model::{Digest, Time};
use regrow_node::durable;
use regrow_node::release::Stamps;
use regrow_node::sandbox::{Layer, WrittenFile, read_written_except};
use regrow_sys::file::if_exists;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// The digest of each file that a release has written before its first request, by its path.
type StartFiles = BTreeMap<String, Digest>;

/// A release on this node.
pub(crate) struct RunningTree<'a> {
    pub(crate) folder: &'a Path,
    /// Processes without a sandbox run there, so they write into the checkout itself.
    pub(crate) is_unconfined: bool,
}

impl RunningTree<'_> {
    /// Notes the files from before the first request, unless that is done already.
    pub(crate) fn note_start(&self, serving_since: Time) -> io::Result<()> {
        let list = Layer::over(self.folder).start_list();
        if if_exists(list.metadata())?.is_none_or(|list| list.len() > 0) {
            return Ok(());
        }
        let end = UNIX_EPOCH + Duration::from_millis(serving_since.0);
        let mut files = StartFiles::new();
        self.visit(&[], |path, file| {
            // The time comes last, because a request can change the file meanwhile.
            if let Ok(digest) = digest_of(&file)
                && file.metadata()?.modified()? < end
            {
                files.insert(path.to_owned(), digest);
            }
            Ok(())
        })?;
        durable::write_json(&list, &files)
    }

    /// The paths with written files that the `coming` trees would lack.
    pub(crate) fn dropped_by(&self, app: &DeployFolder<'_>, coming: &BTreeSet<Digest>) -> io::Result<BTreeSet<String>> {
        let data = Vec::from_iter(coming.iter().flat_map(|tree| links_to_shared(app, *tree)));
        let of_start: StartFiles = durable::read_json(&Layer::over(self.folder).start_list()).unwrap_or_default();
        let mut paths = BTreeSet::new();
        self.visit(&data, |path, file| {
            let is_of_start = of_start.get(path).is_some_and(|known| digest_of(&file).ok() == Some(*known));
            if !is_of_start {
                let is_new = |folder: &str| folder != "~" && !self.folder.join(folder).exists();
                paths.insert(path_to_keep(path, is_new).to_owned());
            }
            Ok(())
        })?;
        paths.retain(|path| !data.contains(path));
        Ok(paths)
    }

    /// Visits the written files that can have state, outside the paths of `data`. Those of home folders begin with `~/`.
    fn visit(&self, data: &[String], mut visit: impl FnMut(&str, File) -> io::Result<()>) -> io::Result<()> {
        let layer = Layer::over(self.folder);
        let is_data = |path: &str| data.iter().any(|kept| kept == path);
        files_in(&layer.files(), is_data, &mut visit)?;
        if self.is_unconfined {
            let shipped: Stamps = durable::read_json(&self.folder.with_extension("json")).unwrap_or_default();
            files_in(self.folder, |path| is_data(path) || shipped.contains_key(path), &mut visit)?;
        }
        let mut visit_in_home =
            |path: &str, file| if counts_in_home(path) { visit(&format!("~/{path}"), file) } else { Ok(()) };
        layer.homes().iter().try_for_each(|home| files_in(home, |_| false, &mut visit_in_home))
    }
}

/// An empty file is a lock or a mark.
fn files_in(
    top: &Path,
    is_skipped: impl Fn(&str) -> bool,
    visit: &mut impl FnMut(&str, File) -> io::Result<()>,
) -> io::Result<()> {
    if !top.exists() {
        return Ok(());
    }
    let is_left_out = |path: &Path| {
        let path = path.to_string_lossy();
        is_scratch(&path) || is_skipped(&path)
    };
    read_written_except(top, is_left_out, |path, entry| match entry {
        WrittenFile::Regular(file) if file.metadata()?.len() > 0 => visit(&path.to_string_lossy(), file),
        WrittenFile::Regular(_) | WrittenFile::Folder | WrittenFile::Link(_) => Ok(()),
    })
}

fn digest_of(file: &File) -> io::Result<Digest> {
    Digest::copy(file, file.metadata()?.len(), io::sink())
}
