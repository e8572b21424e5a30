//! Connects the groups of an app with the results of its build: the launcher for its dependencies, and its images.

use super::error::SourceError;
use super::{ReadText, watch};
use regrow_control::apply::Resolved;
use regrow_model::app::{BuiltImage, LAUNCHER, Tree, join};
use regrow_model::spec::{Group, Provider};

pub(super) fn connect(
    is_built: bool,
    resolved: &mut Resolved,
    tree: &Tree,
    read: ReadText<'_>,
) -> Result<(), SourceError> {
    let groups = &mut resolved.spec.groups;
    if !is_built {
        return match resolved.spec.build.is_empty() && !groups.values().any(Group::has_own_image) {
            true => Ok(()),
            false => Err(SourceError::NotBuilt),
        };
    }
    for group in groups.values_mut() {
        if let Some(file) = group.image_folder().map(|folder| BuiltImage::file(&folder)) {
            let json = super::spec_files::text(tree, &file, read)?;
            let BuiltImage { name, id } = serde_json::from_str(&json)
                .map_err(|error| SourceError::Unreadable { file: file.clone(), error: error.into() })?;
            resolved.images.insert(name.clone(), id);
            group.image = Some(name);
            group.watch.get_or_insert_default().push(file);
        } else if group.provider == Provider::Process
            && tree.entries.contains_key(LAUNCHER)
            && let Some(directory) = join("", group.directory.as_deref().unwrap_or_default())
        {
            group.command.insert(0, format!("./{}{LAUNCHER}", "../".repeat(directory.split_terminator('/').count())));
        }
    }
    Ok(())
}

/// Of an app that has only containers, keeps the files that its spec names. The others may be in `.dockerignore` for a reason.
pub fn remove_unused(resolved: &Resolved, tree: &mut Tree) {
    let has_processes = resolved.spec.groups.values().any(|group| group.provider == Provider::Process);
    // An error is reported when the agent reads the upload.
    let Some(watched) = watch::paths(&resolved.definitions(), tree).ok().filter(|_| !has_processes) else { return };
    let sources = resolved.sources.values().flatten().map(|source| &source.name);
    let named = watched.values().flatten().chain(sources).map(String::as_str).chain(["regrow.yaml"]);
    let images = tree.entries.iter().filter(|(path, _)| path.starts_with(BuiltImage::PREFIX));
    let used = named.flat_map(|path| watch::entries(tree, path)).chain(images);
    tree.entries = used.map(|(path, entry)| (path.clone(), entry.clone())).collect();
}
