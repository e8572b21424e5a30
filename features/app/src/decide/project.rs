//! Whether a folder is the project that an app was deployed from, or another one with the same name.
//!
//! Git decides where it can. Otherwise a folder passes unless something speaks against it, because the same project
//! arrives from many places: a colleague's laptop, a new folder for each CI run, an unpacked archive.

use regrow_model::Domain;
use regrow_model::app::{Project, Repository};
use std::collections::BTreeSet;
use std::path::Path;

/// A folder that is to be deployed over a running app.
#[derive(Debug, Default)]
pub(crate) struct Candidate {
    pub(crate) project: Project,
    /// The app's name comes from the folder's, not from `--name` or `app`.
    pub(crate) has_derived_name: bool,
    pub(crate) history: History,
    pub(crate) domains: Domains,
    /// Its repository still has the folder that the app was deployed from.
    pub(crate) has_known_prefix: bool,
    /// The folder that the app was deployed from is on this machine, and at least half of the files differ.
    pub(crate) differs_from_known_folder: bool,
}

/// Whether a clone has a commit that the app was deployed from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum History {
    Shared,
    Separate,
    /// The clone is shallow, or one side has no commits.
    #[default]
    Unknown,
}

/// The domains that a deploy names, compared with those of the app.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Domains {
    Shared,
    /// The app would lose all its domains, of which this is the first.
    Replaced(Domain),
    /// One side has none.
    #[default]
    Unknown,
}

/// The reason to take a folder for another project.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Mismatch {
    #[error("its Compose file has the name `{0}`")]
    ComposeName(String),
    #[error("it comes from the repository {0}")]
    Remote(String),
    #[error("this repository has none of its commits")]
    History,
    #[error("it comes from ./{0} of this repository")]
    Prefix(String),
    #[error("it would lose its domain {0}")]
    Domain(Domain),
    #[error("its folder has another name")]
    FolderName,
    #[error("its folder has other files")]
    Files,
}

impl Domains {
    pub(crate) fn compare(running: &BTreeSet<&Domain>, named: &BTreeSet<&Domain>) -> Domains {
        match running.first() {
            Some(_) if !running.is_disjoint(named) => Domains::Shared,
            Some(&first) if !named.is_empty() => Domains::Replaced(first.clone()),
            Some(_) | None => Domains::Unknown,
        }
    }
}

impl Candidate {
    /// `known` is `None` for an app that only clients before 0.3.0 have deployed.
    pub(crate) fn check(&self, known: Option<&Project>) -> Result<(), Mismatch> {
        let Some(known) = known else { return self.check_unrecorded() };
        if let (Some(theirs), Some(ours)) = (&known.compose_name, &self.project.compose_name)
            && theirs != ours
        {
            return Err(Mismatch::ComposeName(theirs.clone()));
        }
        if let (Some(theirs), Some(ours)) = (&known.repository, &self.project.repository)
            && self.is_same_repository(theirs, ours)?
        {
            let is_neighbour = theirs.prefix != ours.prefix && self.has_known_prefix;
            return if is_neighbour { self.check_neighbour(theirs) } else { Ok(()) };
        }
        self.check_without_git(known)
    }

    fn check_unrecorded(&self) -> Result<(), Mismatch> {
        match (self.history, &self.domains) {
            (_, Domains::Shared) => Ok(()),
            (History::Separate, _) => Err(Mismatch::History),
            (History::Shared, _) if self.project.repository.as_ref().is_some_and(|ours| ours.prefix.is_empty()) => {
                Ok(())
            }
            (_, Domains::Replaced(domain)) => Err(Mismatch::Domain(domain.clone())),
            (_, Domains::Unknown) => Ok(()),
        }
    }

    /// `false`: git cannot tell. Remotes count before roots, which two projects from one template share.
    fn is_same_repository(&self, theirs: &Repository, ours: &Repository) -> Result<bool, Mismatch> {
        if let (Some(their_remote), Some(our_remote)) = (&theirs.remote, &ours.remote) {
            let has_same_root = theirs.root.is_some() && theirs.root == ours.root;
            let is_fork = match self.domains {
                Domains::Shared => self.history != History::Separate || has_same_root,
                Domains::Unknown => self.history == History::Shared,
                Domains::Replaced(_) => false,
            };
            return if their_remote == our_remote || is_fork {
                Ok(true)
            } else {
                Err(Mismatch::Remote(their_remote.clone()))
            };
        }
        match (&theirs.root, &ours.root) {
            _ if self.history == History::Shared => Ok(true),
            (Some(their_root), Some(our_root)) if their_root == our_root => Ok(true),
            (Some(_), Some(_)) if self.domains != Domains::Shared => Err(Mismatch::History),
            _ => Ok(false),
        }
    }

    /// Another folder of the same repository, such as the result of a build, passes if it names the app and its domain.
    fn check_neighbour(&self, theirs: &Repository) -> Result<(), Mismatch> {
        let is_meant = !self.has_derived_name && self.domains == Domains::Shared;
        if is_meant { Ok(()) } else { Err(Mismatch::Prefix(theirs.prefix.clone())) }
    }

    fn check_without_git(&self, known: &Project) -> Result<(), Mismatch> {
        let ours = &self.project;
        if known.host == ours.host && known.folder == ours.folder {
            return Ok(());
        }
        let has_other_entries = !known.entries.is_empty() && known.entries.is_disjoint(&ours.entries);
        match &self.domains {
            Domains::Shared => Ok(()),
            Domains::Replaced(domain) => Err(Mismatch::Domain(domain.clone())),
            Domains::Unknown if !self.has_derived_name => Ok(()),
            Domains::Unknown if has_other_entries || self.differs_from_known_folder => Err(Mismatch::Files),
            Domains::Unknown if is_other_spelling(&known.folder, &ours.folder) => Err(Mismatch::FolderName),
            Domains::Unknown => Ok(()),
        }
    }
}

/// The name that an app gets from its folder.
pub(crate) fn default_name(folder: &Path) -> String {
    folder.file_name().unwrap_or_default().to_string_lossy().to_lowercase().replace([' ', '_', '.'], "-")
}

/// [`Repository::remote`] for the URL of a remote.
pub(crate) fn remote_name(url: &str) -> String {
    let after_credentials = url.rsplit_once('@').or(url.split_once("://"));
    let path = match after_credentials {
        Some((_, rest)) if url.contains("://") => rest.split_once('/').map_or("", |(_, path)| path),
        _ => url.rsplit(':').next().unwrap_or_default(),
    };
    let path = path.split(['?', '#']).next().unwrap_or_default().trim_end_matches('/').trim_end_matches(".git");
    // Azure DevOps has `_git` only in its URLs for HTTPS.
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | "." | "_git")).collect();
    parts[parts.len().saturating_sub(2)..].join("/").to_lowercase()
}

/// True for `my_app` and `My.App`.
fn is_other_spelling(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(Path::new);
    one.file_name() != other.file_name() && default_name(one) == default_name(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_urls_of_a_repository_have_one_name_without_credentials() {
        for url in [
            "git@github.com:Team/shop.git",
            "work:team/shop",
            "ssh://git@git.example:2222/team/shop.git/",
            "https://ci:to/ken@git.example/team/shop?token=x",
            "https://dev.azure.com/company/team/_git/shop",
            "file:///srv/team/shop/.git",
        ] {
            assert_eq!(remote_name(url), "team/shop", "{url}");
        }
        assert_eq!(remote_name("https://ci:token@git.example/shop.git"), "shop");
    }

    #[test]
    fn without_git_another_machine_passes_unless_something_differs() {
        let project = |host: &str, entry: &str| Project {
            host: host.into(),
            folder: "/src/backend".into(),
            entries: [entry.into()].into(),
            ..Project::default()
        };
        let domain: Domain = "shop.test".parse().expect("a domain");
        for (host, entry, domains, expected) in [
            ("ci", "manage.py", Domains::Unknown, Ok(())),
            ("ci", "server.js", Domains::Unknown, Err(Mismatch::Files)),
            ("ci", "server.js", Domains::Shared, Ok(())),
            ("ci", "manage.py", Domains::Replaced(domain.clone()), Err(Mismatch::Domain(domain.clone()))),
            ("laptop", "server.js", Domains::Replaced(domain), Ok(())),
        ] {
            let candidate =
                Candidate { project: project(host, entry), has_derived_name: true, domains, ..Candidate::default() };
            assert_eq!(candidate.check(Some(&project("laptop", "manage.py"))), expected, "{candidate:?}");
        }
    }
}
