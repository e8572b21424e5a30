//! Builds a commit on this node. A process of its own does the work, with the code of `regrow deploy`, so that it can be killed.

use super::{GitError, Mirror};
use regrow_agent::OWN_PROGRAM;
use regrow_app::client::blobs::Blobs;
use regrow_app::client::pipe::blocking;
use regrow_app::decide::default_spec::Settings;
use regrow_app::decide::files::classify;
use regrow_app_planner::{Deploy, ReleaseInputs};
use regrow_model::Digest;
use regrow_model::app::{Privilege, ReleaseId as CommitId, Tree, TreeEntry};
use regrow_node::child::{Leftovers, Running, Stream};
use regrow_node::program;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::sync::Mutex;

/// The end of a failed build's output that its verdict shows, bytes.
const TAIL_BYTES_MAX: usize = 1_200;
/// A larger file is not taken for one of sops or Git LFS.
const INSPECTED_BYTES_MAX: usize = regrow_model::limits::TREE_BYTES_MAX;
/// The variables of the agent that a build gets, beside `PATH` and `HOME`.
const PASSED: [&str; 3] = ["DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG"];

/// A folder in which one commit is built at a time.
pub(crate) struct BuildFolder {
    path: PathBuf,
    turn: Mutex<()>,
}

impl BuildFolder {
    pub(crate) fn new(path: &Path) -> BuildFolder {
        BuildFolder { path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()), turn: Mutex::default() }
    }

    /// Returns the tree of the result, whose files are in `blobs`. It can have a plan that is yet to be built.
    pub(crate) async fn build(
        &self,
        (mirror, commit): (&Mirror, &CommitId),
        deploy: Deploy<'_>,
        settings: &Settings,
        inputs: &ReleaseInputs,
        blobs: Blobs,
    ) -> Result<Tree, GitError> {
        let _turn = self.turn.lock().await;
        let failed = |error: io::Error| GitError::BuildFolder { folder: self.path.clone(), error };
        // An app without a spec is named after its folder.
        let app = deploy.wanted.preview_of.as_ref().unwrap_or(deploy.name);
        let source = self.path.join(format!("commit/{app}"));
        let archive = self.path.join("commit/files.tar");
        self.clear().await.map_err(failed)?;
        let built = async {
            let committed = mirror.export(commit, &deploy.wanted.spec_location().0, &archive).await?;
            let mut command = self.command(deploy, &source, settings, &blobs);
            // A local build would run the branch's commands as the agent's user.
            let is_confined =
                inputs.preview_privileges.as_ref().is_some_and(|allowed| !allowed.contains(&Privilege::Root));
            command.args(is_confined.then_some("--confined"));
            blocking(move || unpack(&archive, &source)).await.map_err(failed)?;
            let id = run(&mut command, deploy.wanted.timeout()).await?;
            blocking(move || classified(&blobs, id, &committed)).await.map_err(GitError::Io)
        };
        let built = built.await;
        self.clear().await.map_err(failed).and(built)
    }

    async fn clear(&self) -> io::Result<()> {
        let folder = self.path.join("commit");
        blocking(move || {
            regrow_sys::file::if_exists(fs::remove_dir_all(&folder))?;
            DirBuilder::new().recursive(true).mode(0o700).create(folder)
        })
        .await
    }

    fn command(&self, deploy: Deploy<'_>, source: &Path, settings: &Settings, blobs: &Blobs) -> Command {
        let mut command = program::command(OWN_PROGRAM);
        command.arg0("regrow").args(["deploy", "pack", deploy.name.as_str()]);
        command.arg(std::path::absolute(&blobs.folder).unwrap_or_default()).arg("--folder").arg(source);
        command.args(deploy.wanted.spec_location().1.map(|file| format!("--file={file}")));
        command.args(deploy.wanted.stage().map(|stage| format!("--as={stage}")));
        command.args(deploy.wanted.domain().iter().map(|domain| format!("--domain={domain}")));
        command.arg(format!("--settings={}", serde_json::json!(settings)));
        command.envs(PASSED.iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        command.env("LC_ALL", "C.UTF-8").env("REGROW_CACHE", self.path.join("cache"));
        command
    }
}

/// Nothing is written outside `folder`.
fn unpack(archive: &Path, folder: &Path) -> io::Result<()> {
    // With this, ignore files further up do not count.
    fs::create_dir_all(folder.join(".git"))?;
    tar::Archive::new(File::open(archive)?).unpack(folder)?;
    fs::remove_file(archive)
}

/// Returns the id that the command prints. Errors: the cause, and then its last lines.
async fn run(command: &mut Command, timeout: Duration) -> Result<Digest, GitError> {
    tracing::debug!("building with regrow {:?}", Vec::from_iter(command.get_args()));
    let mut id = Vec::new();
    let mut tail = Vec::new();
    let keep = |stream, bytes: &[u8]| {
        let kept = if matches!(stream, Stream::Out) { &mut id } else { &mut tail };
        kept.extend(bytes);
        kept.drain(..kept.len().saturating_sub(TAIL_BYTES_MAX));
        Ok(())
    };
    let status = async {
        let running = Running::start(command.stdin(Stdio::null()).process_group(0), Stream::Err)?;
        running.finish(&[], timeout, Leftovers::Kill, keep).await
    };
    let status = status.await.map_err(GitError::BuildStart)?;
    let id = String::from_utf8_lossy(&id);
    let tail = String::from_utf8_lossy(&tail);
    let (output, error) = tail.rsplit_once("regrow: ").unwrap_or((&tail, ""));
    match (status, id.lines().last().and_then(Digest::parse)) {
        (Some(status), Some(id)) if status.success() => Ok(id),
        (Some(status), _) if error.is_empty() => Err(GitError::BuildEnded { status, output: output.to_owned() }),
        (Some(_), _) => Err(GitError::BuildFailed { cause: error.trim_end().to_owned(), output: output.to_owned() }),
        (None, _) => Err(GitError::BuildTimeout { seconds: timeout.as_secs(), output: tail.to_string() }),
    }
}

/// The tree, in which the committed files that are encrypted are marked.
fn classified(blobs: &Blobs, id: Digest, committed: &[String]) -> io::Result<Tree> {
    let mut tree = blobs.tree(id)?;
    for path in committed {
        let Some(&TreeEntry::File { content, .. }) = tree.entries.get(path) else { continue };
        let bytes = match blobs.read(content, INSPECTED_BYTES_MAX) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Vec::new(),
            read => read?,
        };
        classify(&mut tree, path, &bytes).map_err(io::Error::other)?;
    }
    Ok(tree)
}
