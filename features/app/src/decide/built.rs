//! Connects the groups of an app with the results of its build: the launcher for its dependencies, and its images.

use super::error::SourceError;
use super::{ReadText, watch};
use regrow_model::Name;
use regrow_model::app::{BuildRecord, BuiltImage, LAUNCHER, Tree, join};
use regrow_model::spec::{Group, Provider, Spec};
use regrow_plan::Resolved;
use std::collections::BTreeSet;

pub(super) fn connect(
    is_built: bool,
    resolved: &mut Resolved,
    tree: &Tree,
    read: ReadText<'_>,
) -> Result<(), SourceError> {
    let groups = &mut resolved.spec.groups;
    if !is_built {
        return match resolved.spec.build.is_empty()
            && resolved.spec.packages.is_empty()
            && !groups.values().any(Group::has_own_image)
        {
            true => Ok(()),
            false => Err(SourceError::NotBuilt),
        };
    }
    for group in groups.values_mut() {
        if let Some(file) = group.image_source().map(|source| BuiltImage::file(&source.key())) {
            let json = super::spec_files::text(tree, &file, read)?;
            let BuiltImage { name, id } = serde_json::from_str(&json)
                .map_err(|error| SourceError::Unreadable { file: file.clone(), error: error.into() })?;
            resolved.images.insert(name.clone(), id);
            group.image = Some(name);
            group.build = None;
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

/// The record of a tree that the nodes have built.
pub(super) fn record(spec: &Spec, tree: &Tree, read: ReadText<'_>) -> Result<Option<BuildRecord>, SourceError> {
    if !tree.entries.contains_key(BuildRecord::FILE) {
        return Ok(None);
    }
    check_sandboxed(spec)?;
    let json = super::spec_files::text(tree, BuildRecord::FILE, read)?;
    serde_json::from_str(&json)
        .map_err(|error| SourceError::Unreadable { file: BuildRecord::FILE.to_owned(), error: error.into() })
}

/// Only a sandbox has the runtime and the dependencies of a build on the nodes.
pub(super) fn check_sandboxed(spec: &Spec) -> Result<(), SourceError> {
    match spec.groups.iter().find(|(_, group)| group.provider == Provider::Process && group.app_sandbox.is_none()) {
        Some((name, _)) => Err(SourceError::BuiltWithoutSandbox(name.clone())),
        None => Ok(()),
    }
}

/// The groups with `pull`. The key is removed, so that it restarts nothing.
pub(super) fn take_pulled(spec: &mut Spec) -> BTreeSet<Name> {
    spec.groups.iter_mut().filter_map(|(name, group)| std::mem::take(&mut group.pull).then(|| name.clone())).collect()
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
