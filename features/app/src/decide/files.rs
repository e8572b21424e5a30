//! The files of a commit as a tree: links, encrypted files, and their owners.

use super::error::SourceError;
use super::watch::{self, WatchedPaths};
use regrow_model::app::{CommitFile, CommitFiles, Encryption, Tree, TreeEntry, WantedApp, join};
use regrow_model::sandbox::user_id;
use regrow_model::secret::is_covered;
use regrow_model::spec::{CheckKind, Provider, Spec};
use regrow_model::{Definition, Digest, Kind, Ref};
use std::collections::{BTreeMap, BTreeSet};

/// Links that are followed for one path.
const LINKS_MAX: usize = 8;

/// Source: git-lfs, `docs/spec.md`.
const LFS_POINTER: &[u8] = b"version https://git-lfs.github.com/spec/";

pub(super) fn tree(files: &CommitFiles) -> Result<Tree, SourceError> {
    let entry = |(path, file): (&String, &CommitFile)| match file {
        CommitFile::Link(target) => (path.clone(), TreeEntry::Link(target.clone())),
        CommitFile::File { content, executable } => {
            (path.clone(), TreeEntry::File { content: Digest::of([content.as_slice()]), executable: *executable })
        }
    };
    let mut tree = Tree { entries: files.iter().map(entry).collect(), ..Tree::default() };
    for (path, file) in files {
        if let CommitFile::File { content, .. } = file {
            classify(&mut tree, path, content)?;
        }
    }
    Ok(tree)
}

/// Marks a committed file of the tree as encrypted if it is, and refuses a pointer of Git LFS.
pub fn classify(tree: &mut Tree, path: &str, bytes: &[u8]) -> Result<(), SourceError> {
    let Some(&TreeEntry::File { content, .. }) = tree.entries.get(path) else { return Ok(()) };
    if bytes.starts_with(LFS_POINTER) {
        return Err(SourceError::GitLfs(path.to_owned()));
    }
    let (name, encryption) = match path.strip_suffix(".age") {
        Some(name) => (name, Encryption::Age),
        None if is_sops(bytes) && !path.ends_with(".md") => (path, Encryption::Sops),
        None => return Ok(()),
    };
    tree.entries.remove(path);
    match tree.entries.insert(name.to_owned(), TreeEntry::Encrypted { content, encryption, owner: None }) {
        Some(_) => Err(SourceError::BesideEncrypted(name.to_owned())),
        None => Ok(()),
    }
}

/// Leaves out the encrypted files of other stages. A preview has no key, and gets none.
pub(super) fn keep_own_encrypted(deploy: &WantedApp, tree: &mut Tree) -> Result<(), SourceError> {
    let patterns =
        if deploy.preview_of.is_some() { Some(&[][..]) } else { deploy.git().and_then(|git| git.decrypt.as_deref()) };
    let Some(patterns) = patterns else { return Ok(()) };
    let is_encrypted = |entry: &TreeEntry| matches!(entry, TreeEntry::Encrypted { .. });
    tree.entries.retain(|path, entry| !is_encrypted(entry) || is_covered(patterns, path));
    // A typo must not start an app without its secrets.
    let is_used =
        |one: &[String]| tree.entries.iter().any(|(path, entry)| is_encrypted(entry) && is_covered(one, path));
    match patterns.chunks(1).find(|one| !is_used(one)) {
        Some(one) => Err(SourceError::NothingToDecrypt(one[0].clone())),
        None => Ok(()),
    }
}

pub(super) fn check_links(tree: &Tree) -> Result<(), SourceError> {
    tree.entries.iter().try_for_each(|(path, entry)| match entry {
        TreeEntry::Link(target) if !target.starts_with('/') && link_target(path, target).is_none() => {
            Err(SourceError::LinkOutside { path: path.clone(), target: target.clone() })
        }
        TreeEntry::Link(_) | TreeEntry::File { .. } | TreeEntry::Encrypted { .. } => Ok(()),
    })
}

/// Where a path leads after the links in it. `None`: out of the tree.
pub(super) fn follow(tree: &Tree, path: &str) -> Option<String> {
    let mut path = join("", path)?;
    for _ in 0..LINKS_MAX {
        let link = prefixes(&path).find_map(|prefix| match tree.entries.get(prefix)? {
            TreeEntry::Link(target) => Some((prefix, target)),
            TreeEntry::File { .. } | TreeEntry::Encrypted { .. } => None,
        });
        let Some((link, target)) = link else { return Some(path) };
        path = join(&link_target(link, target)?, path[link.len()..].trim_start_matches('/'))?;
    }
    None
}

/// `a`, `a/b` and `a/b/c` for `a/b/c`.
pub(super) fn prefixes(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(slash, _)| &path[..slash]).chain([path])
}

/// The files that an object's secrets are in.
pub(super) fn secret_files(definition: &Definition) -> Vec<String> {
    match definition {
        Definition::Service(service) => service
            .all_checks()
            .filter_map(
                |check| if let CheckKind::Protocol(it) = check.kind() { it.secret()?.file.clone() } else { None },
            )
            .collect(),
        Definition::Group { spec, .. } => {
            spec.registry.iter().filter_map(|registry| registry.password.file.clone()).collect()
        }
        Definition::Machines { spec, .. } => spec.secret().and_then(|secret| secret.file.clone()).into_iter().collect(),
        Definition::Job { spec, .. } => {
            spec.secrets.values().chain(&spec.webhook).filter_map(|secret| secret.file.clone()).collect()
        }
        Definition::Template { .. } | Definition::Schedule(_) | Definition::Route(_) => Vec::new(),
    }
}

/// Refuses secrets that are not allowed or not encrypted, and encrypted files without a key.
pub(super) fn check_secrets(
    app: &WantedApp,
    definitions: &BTreeMap<Ref, Definition>,
    tree: &Tree,
) -> Result<(), SourceError> {
    for (object, definition) in definitions {
        if let Some(name) = definition.secrets().iter().find(|name| !app.may_use_secret(name)) {
            return Err(SourceError::SecretNotAllowed { object: object.clone(), secret: name.clone() });
        }
        for path in secret_files(definition).iter().filter_map(|file| follow(tree, file)) {
            match tree.entries.get(&path) {
                Some(TreeEntry::Encrypted { .. }) => {}
                Some(_) => {
                    return Err(SourceError::PlainSecret(path).of(object));
                }
                None => {
                    return Err(SourceError::MissingSecret(path).of(object));
                }
            }
        }
    }
    match tree.entries.iter().find(|(_, entry)| matches!(entry, TreeEntry::Encrypted { .. })) {
        Some((path, _)) if app.git().is_none_or(|git| git.age_key.is_none()) => {
            Err(SourceError::NoAgeKey(path.clone()))
        }
        _ => Ok(()),
    }
}

/// Gives a decrypted file to a `user`, if all groups that watch it run as that one and no other object has it as a secret.
pub(super) fn set_owners(spec: &Spec, definitions: &BTreeMap<Ref, Definition>, paths: &WatchedPaths, tree: &mut Tree) {
    let mut users: BTreeMap<String, BTreeSet<Option<String>>> = BTreeMap::new();
    for (name, group) in &spec.groups {
        tree.has_other_users |=
            group.provider == Provider::Process && group.user.is_some() && group.app_sandbox.is_none();
        // A name in a container means nothing on the node.
        let is_numeric = |user: &&String| user.split(':').all(|id| id.parse::<u32>().is_ok());
        let user = match (group.provider, &group.app_sandbox) {
            (Provider::Process, Some(app)) => Some(user_id(&app.name, group.user.as_deref()).to_string()),
            (Provider::Process, None) => group.user.clone(),
            (Provider::Docker, _) => group.user.as_ref().filter(is_numeric).cloned(),
        };
        let watched = paths.get(&Ref::new(Kind::Group, name)).into_iter().flatten();
        for (path, entry) in watched.flat_map(|path| watch::entries(tree, path)) {
            if matches!(entry, TreeEntry::Encrypted { .. }) {
                users.entry(path.clone()).or_default().insert(user.clone());
            }
        }
    }
    for secret in definitions.values().flat_map(secret_files).filter_map(|file| follow(tree, &file)) {
        users.remove(&secret);
    }
    for (path, mut users) in users.into_iter().filter(|(_, users)| users.len() == 1) {
        if let Some(TreeEntry::Encrypted { owner, .. }) = tree.entries.get_mut(&path) {
            *owner = users.pop_first().flatten();
        }
    }
}

fn link_target(link: &str, target: &str) -> Option<String> {
    join(link.rsplit_once('/').map_or("", |(folder, _)| folder), target)
}

/// Each format of sops (YAML, JSON, dotenv, INI) has an encrypted field `mac`.
fn is_sops(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let mut values = text.match_indices("ENC[AES256_GCM,data:");
    values.any(|(at, _)| text[..at].trim_end_matches([' ', '"', ':', '=']).ends_with("mac")) && text.contains("sops")
}
