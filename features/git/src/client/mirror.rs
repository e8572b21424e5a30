//! A node's bare copy of a repository. It is only a cache, and is created again when it is damaged.
//!
//! Git never checks anything out, so no hook, filter or submodule of the repository can run. It reads no configuration
//! of the system or the user.

use super::{GitError, Remote};
use regrow_app::client::cannot;
use regrow_app_planner::Fetched;
use regrow_model::app::{CommitInfo, ReleaseId as CommitId, is_ref_name};
use regrow_model::limits::COMMITS_KEPT;
use regrow_node::program::{self, LOCAL_TIMEOUT};
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::Mutex;

/// How long a server may take to list its branches.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Longest fetch. A silent server is given up much sooner, by git and ssh themselves.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1_800);

/// Longest author or subject, characters.
const TEXT_MAX: usize = 100;

const SETTINGS: [&str; 4] =
    ["core.hooksPath=/dev/null", "core.fsync=all", "gc.autoDetach=false", "maintenance.autoDetach=false"];

/// Parts of git's error messages for a damaged repository, or for locks that a killed git has left.
const DAMAGE: [&str; 7] =
    [".lock", "not a git repository", "corrupt", "is empty", "bad object", "did not send all", "unresolved delta"];

/// A version that goes on with one of these comes before the same one without it.
const PRERELEASES: [&str; 7] = ["-", "a", ".alpha", "b", ".beta", "rc", ".rc"];

/// The copy of one repository.
#[derive(Debug)]
pub(crate) struct Mirror {
    folder: PathBuf,
    fetching: Mutex<()>,
}

impl Mirror {
    /// The mirror in `folder`, which is created by the first fetch. Removes keys that a killed agent has left there.
    pub(crate) fn open(folder: PathBuf) -> Mirror {
        let _ = fs::remove_dir_all(folder.join("private"));
        Mirror { folder, fetching: Mutex::new(()) }
    }

    /// Deletes the copy.
    pub(crate) fn clear(&self) {
        let _ = fs::remove_dir_all(self.git_dir());
    }

    /// Fetches the deploy's branch or its newest tag, and returns that commit.
    pub(crate) async fn fetch_branch(&self, remote: &Remote<'_>) -> Result<CommitId, GitError> {
        let spec = &remote.spec;
        let from = match &spec.tag {
            None => format!("refs/heads/{}", spec.branch),
            Some(pattern) => {
                // `vendor` matches `v*`, and comes after all versions.
                let start = pattern.split('*').next().unwrap_or_default();
                let rest = |tag: &str| tag.strip_prefix(start)?.trim_start_matches('v').chars().next();
                let tags = self.list(remote, "refs/tags/", pattern).await?.into_iter();
                let newest = tags.max_by_key(|(tag, _)| rest(tag).is_some_and(|first| first.is_ascii_digit()));
                format!(
                    "refs/tags/{}",
                    newest.ok_or_else(|| GitError::NoTag { url: spec.git.clone(), pattern: pattern.clone() })?.0
                )
            }
        };
        self.fetch(remote, &from, "refs/deployed").await
    }

    /// The server's references below `prefix` that match a pattern, each with its id. They are in the order of versions, with
    /// `v2-rc1` before `v2`. Names that git could take for something else are left out.
    pub(crate) async fn list(
        &self,
        remote: &Remote<'_>,
        prefix: &str,
        pattern: &str,
    ) -> Result<Vec<(String, CommitId)>, GitError> {
        let mut git = self.git();
        let private = self.private_folder()?;
        let url = remote.prepare(&mut git, private.path())?;
        git.args(PRERELEASES.iter().flat_map(|suffix| ["-c".to_owned(), format!("versionsort.suffix={suffix}")]));
        git.args(["ls-remote", "--refs", "--sort=version:refname", "--", &url]);
        let listed = output(git.arg(format!("{prefix}{pattern}")), &[], ANSWER_TIMEOUT).await;
        let cannot = |error| GitError::List {
            pattern: pattern.to_owned(),
            url: remote.spec.git.clone(),
            output: remote.explained(error),
        };
        let reference = |line: &str| {
            let (id, name) = line.split_once('\t')?;
            Some((
                name.strip_prefix(prefix).filter(|name| is_ref_name(name))?.to_owned(),
                id.to_owned().try_into().ok()?,
            ))
        };
        Ok(String::from_utf8_lossy(&listed.map_err(cannot)?).lines().filter_map(reference).collect())
    }

    /// Fetches another branch, a tag or a full commit id, and returns its commit.
    pub(crate) async fn fetch_other(&self, remote: &Remote<'_>, revision: &str) -> Result<CommitId, GitError> {
        self.fetch(remote, revision, "refs/previewed").await
    }

    /// Whether it has a commit.
    pub(crate) async fn has(&self, commit: &CommitId) -> bool {
        self.run(&["cat-file", "-e", commit.as_str()], &[]).await.is_ok()
    }

    /// The commits that lead from `old` to `head`. Only the head, if `old` is unknown or newer.
    pub(crate) async fn commits_since(&self, old: Option<&CommitId>, head: &CommitId) -> Result<Fetched, GitError> {
        let mut commits = match old {
            Some(old) if old == head => return Ok(Fetched::default()),
            Some(old) if self.has(old).await => {
                self.log(&format!("{}..{}", old.as_str(), head.as_str()), COMMITS_KEPT).await?
            }
            _ => Vec::new(),
        };
        if commits.is_empty() {
            commits = self.log(head.as_str(), 1).await?;
        }
        let continues = commits.first().is_some_and(|(_, parent)| old.is_some() && parent.as_ref() == old);
        Ok(Fetched { commits: commits.into_iter().map(|(info, _)| info).collect(), continues })
    }

    /// `git` for this repository, without a subcommand.
    pub(super) fn git(&self) -> Command {
        let mut git = program::command("git");
        // Git before 2.32 finds the user's configuration only by `HOME`. ssh does not need it.
        git.env("GIT_DIR", self.git_dir()).env_remove("HOME");
        git.envs([("GIT_CONFIG_NOSYSTEM", "1"), ("GIT_CONFIG_GLOBAL", "/dev/null"), ("GIT_TERMINAL_PROMPT", "0")]);
        git.args(SETTINGS.iter().flat_map(|setting| ["-c", setting]));
        git
    }

    pub(crate) async fn run(&self, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, GitError> {
        output(self.git().args(arguments), input, LOCAL_TIMEOUT).await
    }

    /// An empty folder for keys.
    pub(super) fn private_folder(&self) -> Result<TempDir, GitError> {
        let parent = self.folder.join("private");
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&parent);
        Ok(created.and_then(|()| TempDir::new_in(&parent)).map_err(cannot("create", &parent))?)
    }

    fn git_dir(&self) -> PathBuf {
        self.folder.join("mirror.git")
    }

    async fn fetch(&self, remote: &Remote<'_>, from: &str, to: &str) -> Result<CommitId, GitError> {
        let _alone = self.fetching.lock().await;
        let private = self.private_folder()?;
        let mut fetched = self.try_fetch(remote, from, to, private.path()).await;
        if let Err(GitError::Command { output }) = &fetched
            && DAMAGE.iter().any(|sign| output.contains(sign))
        {
            self.clear();
            fetched = self.try_fetch(remote, from, to, private.path()).await;
        }
        let name = from.trim_start_matches("refs/heads/");
        let git = &remote.spec.git;
        fetched.map_err(|error| GitError::Fetch {
            name: name.to_owned(),
            url: git.clone(),
            output: remote.explained(error),
        })
    }

    async fn try_fetch(&self, remote: &Remote<'_>, from: &str, to: &str, private: &Path) -> Result<CommitId, GitError> {
        if !self.git_dir().exists() {
            self.run(&["init", "--quiet", "--bare", "--template="], &[]).await?;
        }
        let connected = || {
            let mut git = self.git();
            remote.prepare(&mut git, private).map(|url| (git, url))
        };
        // Git waits minutes for an HTTP connection. This question has a short answer, and so a short timeout.
        let (mut git, url) = connected()?;
        let listed = output(git.args(["ls-remote", "--heads", "--", &url, from]), &[], ANSWER_TIMEOUT).await?;
        // Git would prefer a tag of the same name.
        let branch = format!("refs/heads/{from}");
        let is_branch = String::from_utf8_lossy(&listed).split_whitespace().any(|name| name == branch);
        let from = if is_branch { &branch } else { from };
        let is_listed = |id: &CommitId| listed == format!("{}\t{from}\n", id.as_str()).as_bytes();
        if let Some(unchanged) = self.commit_of(to).await.ok().filter(is_listed) {
            return Ok(unchanged);
        }
        let (mut git, url) = connected()?;
        git.args(["fetch", "--no-tags", "--no-recurse-submodules", "--quiet", "--", &url, &format!("+{from}:{to}")]);
        output(&mut git, &[], FETCH_TIMEOUT).await?;
        self.commit_of(to).await
    }

    async fn commit_of(&self, reference: &str) -> Result<CommitId, GitError> {
        let id = self.run(&["rev-parse", "--verify", &format!("{reference}^{{commit}}")], &[]).await?;
        Ok(String::from_utf8_lossy(&id).trim().to_owned().try_into()?)
    }

    /// The newest `count` commits of a range along first parents, oldest first, each with that parent.
    async fn log(&self, range: &str, count: usize) -> Result<Vec<(CommitInfo, Option<CommitId>)>, GitError> {
        let arguments =
            ["log", "-z", "--first-parent", "--reverse", "--format=%H %P%n%an%n%s", &format!("-n{count}"), range, "--"];
        let log = self.run(&arguments, &[]).await?;
        let text =
            |line: Option<&str>| line.unwrap_or_default().chars().filter(|c| !c.is_control()).take(TEXT_MAX).collect();
        let commit = |entry: &str| {
            let mut lines = entry.lines();
            let mut ids = lines.next()?.split(' ').map_while(|id| CommitId::try_from(id.to_owned()).ok());
            Some((
                CommitInfo {
                    id: ids.next()?,
                    author: text(lines.next()),
                    subject: text(lines.next()),
                    upload: None,
                    change: None,
                },
                ids.next(),
            ))
        };
        Ok(String::from_utf8_lossy(&log).split('\0').filter_map(commit).collect())
    }
}

/// Credentials are never among the arguments.
async fn output(git: &mut Command, input: &[u8], timeout: Duration) -> Result<Vec<u8>, GitError> {
    tracing::debug!("running git {:?}", Vec::from_iter(git.get_args()));
    program::output(git, input, timeout).await.map_err(|output| GitError::Command { output })
}
