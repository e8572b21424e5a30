//! Apps. [`App`] reads the records of one together.
//!
//! A [`Commit`] becomes a [`Release`]: the objects of its spec, each with the [`Tree`] of files that it runs in.
//! [`AppState`] says which release runs and which one is rolled out. A node's [`Checkout`] lists the trees that it has.

mod build;
mod commit;
mod git_url;
mod names;
mod owners;
mod privilege;
mod project;
mod records;
mod release;
mod secret_files;
mod settings;
mod start_checks;
mod state;
mod tree;
mod wanted;
pub mod written;

pub use build::{BuildRecord, LayerKind, PinnedPackage};
pub use commit::{ArchivedCommit, BadReleaseId, Commit, CommitInfo, ReleaseId, Source, Verdict};
pub use git_url::{GitUrl, is_ref_name};
pub use names::Prefix;
pub use owners::Owners;
pub use privilege::{Privilege, Privileges};
pub use project::{Fingerprint, Project, RemovedApp, Repository};
pub use records::{App, owner, stays};
pub use release::{Release, ReleaseObject, UsedFiles};
pub use secret_files::CopyFiles;
pub use settings::{AppSettings, KeptNames, SandboxChoice, SettingsChange, Variables, secret_of};
pub use start_checks::{SiteRequest, StartChecks};
pub use state::{AppState, Checkout, Current, FileSearch, Phase, Rollout};
pub use tree::{BuiltImage, CommitFile, CommitFiles, Encryption, LAUNCHER, Tree, TreeEntry, join};
pub use wanted::WantedApp;
