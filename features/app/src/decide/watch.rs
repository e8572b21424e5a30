//! Which files of a commit each object depends on. In doubt a file counts: a needless restart is seen, a missed one is not.

use super::error::SourceError;
use super::files::{follow, prefixes, secret_files};
use regrow_model::app::{LayerKind, Tree, TreeEntry, join};
use regrow_model::spec::{self, CheckKind, Provider};
use regrow_model::{Definition, Digest, Ref};
use regrow_plan::Resolved;
use std::collections::{BTreeMap, BTreeSet};

/// Name prefixes of files in the top folder that no program reads. These files count only if the spec names them.
const UNREAD: [&str; 7] = ["README", "LICENSE", "CHANGELOG", ".git", ".forgejo", ".sops.yaml", ".editorconfig"];

/// For each object that needs a folder, the files and folders that it watches. The empty path is the whole tree.
pub(super) type WatchedPaths = BTreeMap<Ref, BTreeSet<String>>;

pub(super) fn paths(definitions: &BTreeMap<Ref, Definition>, tree: &Tree) -> Result<WatchedPaths, SourceError> {
    let mut all = WatchedPaths::new();
    for (object, definition) in definitions {
        let mut paths: BTreeSet<String> = named(tree, "", &secret_files(definition)).collect();
        let runs_in_folder = match definition {
            Definition::Group { spec, .. } => of_group(tree, spec, &mut paths).map_err(|why| why.of(object))?,
            Definition::Service(service) => {
                let scripts = service
                    .all_checks()
                    .filter_map(|check| if let CheckKind::Script(words) = check.kind() { Some(words) } else { None });
                of_commands(tree, scripts.flatten().collect(), &mut paths)
            }
            Definition::Template { spec, .. } => {
                let reload = spec.reload.iter().flat_map(|reload| &reload.command);
                let probe = spec.probe.iter().flat_map(|probe| &probe.command);
                of_commands(tree, spec.check.iter().chain(reload).chain(probe).collect(), &mut paths);
                true
            }
            Definition::Job { .. } => {
                paths.insert(String::new());
                true
            }
            Definition::Schedule(_) | Definition::Route(_) | Definition::Machines { .. } => false,
        };
        if runs_in_folder || !paths.is_empty() {
            all.insert(object.clone(), paths);
        }
    }
    Ok(all)
}

/// The digest of each watched path. The whole tree is without the sources of templates, which their records have.
pub(super) fn digests(
    paths: WatchedPaths,
    resolved: &Resolved,
    tree: &Tree,
) -> BTreeMap<Ref, BTreeMap<String, Digest>> {
    let sources: BTreeSet<String> =
        resolved.sources.values().flatten().filter_map(|source| follow(tree, &source.name)).collect();
    let is_unread = |path: &str| sources.contains(path) || UNREAD.iter().any(|start| path.starts_with(start));
    let digest = |watched: &String| {
        let mut found = entries(tree, watched);
        found.retain(|path, _| !watched.is_empty() || !is_unread(path));
        Digest::of_json(&found)
    };
    let mut known = BTreeMap::new();
    let mut with_digest = |path: String| (path.clone(), *known.entry(path).or_insert_with_key(digest));
    paths.into_iter().map(|(object, paths)| (object, paths.into_iter().map(&mut with_digest).collect())).collect()
}

/// The entries at or below a path, and those that links among them lead to.
pub(super) fn entries<'a>(tree: &'a Tree, path: &str) -> BTreeMap<&'a String, &'a TreeEntry> {
    let mut found = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let mut next: Vec<String> = follow(tree, path).into_iter().chain([path.to_owned()]).collect();
    // A path behind a link to the shared folder needs that link.
    next.extend(
        prefixes(path)
            .find(|prefix| tree.entries.contains_key(*prefix))
            .filter(|link| follow(tree, link).is_none())
            .map(str::to_owned),
    );
    while let Some(path) = next.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        for (path, entry) in tree.under(&path) {
            if found.insert(path, entry).is_none() && matches!(entry, TreeEntry::Link(_)) {
                next.extend(follow(tree, path));
            }
        }
    }
    found
}

/// Adds the paths of a group, and returns whether its processes run in the folder.
fn of_group(tree: &Tree, group: &spec::Group, paths: &mut BTreeSet<String>) -> Result<bool, SourceError> {
    let existing = |key: &'static str, path: &str| {
        let found = join("", path).filter(|path| path.is_empty() || !entries(tree, path).is_empty());
        found.ok_or_else(|| SourceError::NoPath { key, path: path.to_owned() })
    };
    for path in group.watch.iter().flatten() {
        paths.insert(existing("watch", path)?);
    }
    match (group.provider, group.directory.as_deref().unwrap_or_default()) {
        (Provider::Process, directory) if directory.starts_with('/') => Ok(false),
        (Provider::Process, directory) => {
            let directory = existing("directory", directory)?;
            paths.extend(named(
                tree,
                &directory,
                group.command.iter().chain(group.text_variables().map(|(_, text)| text)),
            ));
            paths.extend(group.watch.is_none().then_some(directory));
            // With `watch: []`, a database also keeps its runtime.
            let runs_code = group.watch.as_ref().is_none_or(|watched| !watched.is_empty());
            let layers = tree.under(LayerKind::FOLDER).next().filter(|_| runs_code && !paths.contains(""));
            paths.extend(layers.map(|_| LayerKind::FOLDER.to_owned()));
            Ok(true)
        }
        (Provider::Docker, _) => {
            let mounts = group.volumes.iter().filter(|volume| volume.is_path());
            paths.extend(mounts.filter_map(|volume| join("", before_variable(&volume.source))));
            Ok(false)
        }
    }
}

/// Adds the scripts that commands name, with the files beside them, and returns whether there is a command.
fn of_commands(tree: &Tree, words: Vec<&String>, paths: &mut BTreeSet<String>) -> bool {
    let with_neighbours = |path: String| path.rsplit_once('/').map_or(path.as_str(), |(folder, _)| folder).to_owned();
    paths.extend(named(tree, "", words.iter().copied()).map(with_neighbours));
    !words.is_empty()
}

/// The files and folders that words name: `app.py`, `--config=conf/app.ini`, `. ./env && exec ./run`.
fn named<'a>(
    tree: &'a Tree,
    directory: &'a str,
    words: impl IntoIterator<Item = &'a String>,
) -> impl Iterator<Item = String> {
    let is_separator = |c: char| c.is_whitespace() || "=:,;&|<>()'\"".contains(c);
    let parts = words.into_iter().flat_map(move |word| word.split(is_separator).chain([word.as_str()]));
    let paths = parts
        .map(before_variable)
        .filter(|part| !matches!(*part, "" | "."))
        .filter_map(move |part| join(directory, part));
    paths.filter(|path| !entries(tree, path).is_empty())
}

/// `conf` for `conf/web-${SLOT}.ini`.
pub(super) fn before_variable(path: &str) -> &str {
    path.split_once("${").map_or(path, |(fixed, _)| fixed.rsplit_once('/').map_or("", |(folder, _)| folder))
}
