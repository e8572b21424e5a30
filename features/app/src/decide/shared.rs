//! Paths that are written to: `data`, writable volumes, and the results and sockets of templates.
//!
//! They must outlive the folder of a commit. The spec gets their absolute paths in the deploy's `shared` folder, and the
//! tree gets links that lead there, for programs that use the relative ones.

use super::error::PathError;
use super::error::SourceError;
use super::files::prefixes;
use regrow_model::app::{Tree, TreeEntry, WantedApp, join};
use regrow_model::data::names_file;
use regrow_model::spec::{Provider, Spec, Volume};
use std::collections::BTreeSet;

/// Files that only make git keep an empty folder.
const PLACEHOLDERS: [&str; 3] = [".gitkeep", ".keep", ".gitignore"];
const ACCESS_RULES: &str = ".htaccess";
/// Beside a folder of data, this has its `.htaccess` files, where `regrow-nginx` reads them.
const RULES_FOLDER: &str = ".regrow-rules";

struct Linker<'a> {
    /// No container reads an `.htaccess` in its own place.
    moves_access_rules: bool,
    wanted: &'a WantedApp,
    tree: &'a mut Tree,
    links: BTreeSet<String>,
}

pub(super) fn link(wanted: &WantedApp, spec: &mut Spec, tree: &mut Tree) -> Result<(), SourceError> {
    let moves_access_rules = spec.groups.values().all(|group| group.provider == Provider::Process);
    let mut linker = Linker { moves_access_rules, wanted, tree, links: BTreeSet::new() };
    for (name, template) in &mut spec.templates {
        let files = template.files.iter_mut().map(|file| &mut file.destination);
        let socket = template.reload.as_mut().and_then(|reload| reload.haproxy_socket.as_mut());
        for path in template.destination.iter_mut().chain(files).chain(socket) {
            linker.share("", path).map_err(|why| SourceError::Destination {
                template: name.clone(),
                path: path.clone(),
                why,
            })?;
        }
    }
    for (name, group) in &mut spec.groups {
        for path in &mut group.data {
            let shared = linker.share(group.directory.as_deref().unwrap_or_default(), path);
            shared.map_err(|why| SourceError::Data { group: name.clone(), path: path.clone(), why })?;
        }
        for Volume { source, .. } in group.volumes.iter_mut().filter(|volume| volume.is_path() && !volume.read_only) {
            linker.share("", source).map_err(|why| SourceError::WritableMount {
                group: name.clone(),
                path: source.clone(),
                why,
            })?;
        }
    }
    for (name, group) in &mut spec.groups {
        for Volume { source, .. } in group.volumes.iter_mut().filter(|volume| volume.source.starts_with('.')) {
            linker.mount(source).map_err(|why| SourceError::Mount {
                group: name.clone(),
                path: source.clone(),
                why,
            })?;
        }
    }
    for link in linker.links {
        let placeholders: Vec<String> = tree.under(&link).map(|(path, _)| path.clone()).collect();
        // The app expects the folders that it has committed inside, such as `uploads/avatars`.
        let folders = placeholders.iter().filter_map(|path| Some(path.rsplit_once('/')?.0));
        tree.shared_folders.extend(folders.filter(|folder| folder.len() > link.len()).map(str::to_owned));
        let parent = &link[..link.rfind('/').map_or(0, |slash| slash + 1)];
        for path in &placeholders {
            if let Some(rules) = tree.entries.remove(path).filter(|_| path.ends_with(ACCESS_RULES)) {
                tree.entries.insert(format!("{parent}{RULES_FOLDER}/{}", &path[parent.len()..]), rules);
            }
        }
        tree.entries.insert(link.clone(), TreeEntry::Link(wanted.shared(&link)));
    }
    Ok(())
}

impl Linker<'_> {
    /// Moves a written path. The link is its first part that the repository does not have.
    fn share(&mut self, directory: &str, written: &mut String) -> Result<(), PathError> {
        if written.starts_with('/') || directory.starts_with('/') {
            return Ok(());
        }
        let path = join(directory, written).ok_or(PathError::Outside)?;
        let link = prefixes(&path).find(|prefix| !self.is_committed(prefix));
        let link = link.ok_or(PathError::Committed)?;
        if link.contains("${") {
            return Err(PathError::NoFixedFolder);
        }
        if link != path {
            self.tree.shared_folders.insert(link.to_owned());
        }
        self.links.insert(link.to_owned());
        // The slash says that a name such as `graph.db/` is a folder.
        let slash = if written.ends_with('/') && names_file(&path) { "/" } else { "" };
        *written = self.wanted.shared(&path) + slash;
        Ok(())
    }

    /// Checks a read-only mount. A container cannot follow a link to the shared folder.
    fn mount(&self, source: &mut String) -> Result<(), PathError> {
        let path = join("", source).ok_or(PathError::Outside)?;
        if prefixes(&path).any(|prefix| self.links.contains(prefix)) {
            *source = self.wanted.shared(&path);
        } else if self.links.iter().any(|link| prefixes(link).any(|prefix| prefix == path)) {
            return Err(PathError::Mixed);
        } else if !path.contains("${") && super::watch::entries(self.tree, &path).is_empty() {
            return Err(PathError::Missing);
        }
        Ok(())
    }

    fn is_committed(&self, path: &str) -> bool {
        let is_placeholder = |path: &str| {
            let name = path.rsplit('/').next().unwrap_or(path);
            PLACEHOLDERS.contains(&name) || self.moves_access_rules && name == ACCESS_RULES
        };
        path.is_empty() || self.tree.under(path).any(|(path, _)| !is_placeholder(path))
    }
}
