//! Builds a target of a Bazel workspace, and copies its result out of Bazel's tree of links.
//!
//! Bazel starts with an empty output base each time, and takes what it can from the cache. So nothing grows outside the cache's
//! limit, and no server stays.

use axum::extract::Request;
use axum::http::StatusCode;
use regrow_api::access::{Audit, Guard, Origin, Peer};
use regrow_build::error::{Cannot, Error, Result};
use regrow_build::{Scratch, program, tree};
use regrow_text::shell::quoted;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Marks a folder as a result, which the next build may replace.
const MARK: &str = ".bazel-target";

/// Prints the target's program if it has one, and otherwise its files.
const RESULTS: &str = r#"--starlark:expr="\n".join([it.path for it in ([target.files_to_run.executable] if target.files_to_run.executable else target.files.to_list())])"#;

pub(crate) struct BazelBuild<'a> {
    pub(crate) scratch: &'a Scratch,
    pub(crate) program: PathBuf,
    pub(crate) target: &'a str,
    /// The user's own, for `bazel build`.
    pub(crate) options: &'a [String],
}

impl BazelBuild<'_> {
    /// `cache`: the options that name it.
    pub(crate) fn run(&self, cache: &[String], out: Option<&Path>) -> Result<()> {
        if let Some(out) = out.filter(|out| {
            out.exists() && !out.join(MARK).exists() && !out.read_dir().is_ok_and(|mut all| all.next().is_none())
        }) {
            return Err(Error::Input(format!(
                "{} is not an earlier result, and would be replaced: name a new folder",
                out.display()
            )));
        }
        // In a file, because other users can read arguments.
        let fixed =
            ["--experimental_convenience_symlinks=ignore", "--remote_download_outputs=all", "--build_runfile_links"];
        let settings = String::from_iter(
            cache.iter().map(String::as_str).chain(fixed).map(|it| format!("build {}\n", quoted(it))),
        );
        regrow_sys::file::replace(&self.settings(), settings.as_bytes(), 0o600).cannot("write", &self.settings())?;
        match program::status(self.command("build")?.args(self.options).args(["--", self.target]))? {
            ended if ended.success() => {
                out.map_or(Ok(()), |out| self.scratch.replace(out, |new| self.copy_result(new)))
            }
            ended => Err(Error::Failed(format!("Bazel failed with {}", program::ending(ended)))),
        }
    }

    fn settings(&self) -> PathBuf {
        self.scratch.root().join("bazelrc")
    }

    fn command(&self, verb: &str) -> Result<Command> {
        let mut bazel = self.scratch.command(&self.program);
        // Bazel's own files and its downloads stay with the tools.
        let own = self.scratch.cache().folder("tools")?.join("bazel");
        let folders = [
            ("bazelrc", self.settings()),
            ("output_user_root", own),
            ("output_base", self.scratch.root().join("bazel")),
        ];
        bazel.args(folders.map(|(name, path)| format!("--{name}={}", path.display()))).args([verb, "--noannounce_rc"]);
        Ok(bazel)
    }

    fn copy_result(&self, folder: &Path) -> Result<()> {
        let root = PathBuf::from(program::output(self.command("info")?.arg("execution_root"), "")?);
        let mut query = self.command("cquery")?;
        query.args(self.options).args(["--output=starlark", RESULTS, &format!("config(\"{}\", target)", self.target)]);
        let files = Vec::from_iter(
            program::output(&mut query, "")?.lines().filter(|it| !it.is_empty()).map(|it| root.join(it)),
        );
        let runfiles =
            Vec::from_iter(files.iter().map(|file| file.with_added_extension("runfiles")).filter(|it| it.is_dir()));
        if files.is_empty() {
            return Err(Error::Input(format!("{} makes no files: leave out --out", self.target)));
        }
        tree::write(folder, MARK, &format!("{}\n", self.target), false)?;
        let bin = if runfiles.is_empty() { folder.to_owned() } else { folder.join("bin") };
        std::fs::create_dir_all(&bin).cannot("create", &bin)?;
        program::output(self.scratch.command("cp").args(["-RL", "-t"]).arg(&bin).args(&files).args(&runfiles), "")?;
        tree::set_mode(folder, &tree::Entry::Folder)?;
        for (path, entry) in tree::list_all(folder)? {
            // It lists the run-files by their paths on this machine. Without it programs look in the folder.
            if tree::matches("bin/*.runfiles/MANIFEST", &path) {
                tree::remove(&folder.join(path))?
            } else {
                tree::set_mode(&folder.join(path), &entry)?
            }
        }
        let ([program], [_]) = (&files[..], &runfiles[..]) else { return Ok(()) };
        let [program, workspace] =
            [program, &root].map(|it| quoted(&it.file_name().unwrap_or_default().to_string_lossy()));
        let launcher = format!(
            "#!/bin/sh\n# Written by Regrow. Starts the program as `bazel run` does.\n\
             program=$(dirname \"$(readlink -f \"$0\")\")/bin/{program}\n\
             export BUILD_WORKING_DIRECTORY=\"$PWD\" RUNFILES_DIR=\"$program.runfiles\"\n\
             cd \"$RUNFILES_DIR\"/{workspace} && exec \"$program\" \"$@\"\n"
        );
        tree::write(folder, "run", &launcher, true)
    }
}

/// Serves the local cache to this user's processes until the command ends, and returns the options that name it.
pub(crate) async fn serve_cache(scratch: &Scratch) -> std::io::Result<Vec<String>> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let options = vec![
        format!("--remote_cache=http://{}/cache", listener.local_addr()?),
        "--remote_upload_local_results".to_owned(),
    ];
    let only_own = async |request: Request| match request.extensions().get::<Peer>() {
        Some(Peer { origin: Origin::Tcp { user, .. }, .. }) if *user == Some(rustix::process::geteuid().as_raw()) => {
            Ok(request)
        }
        _ => Err(StatusCode::FORBIDDEN),
    };
    let routes = regrow_api::mount::mount(vec![crate::api::api(scratch.cache().clone())], Guard::open(Audit::off()));
    regrow_agent::task::spawn(regrow_api::http::serve(listener, routes.layer(axum::middleware::map_request(only_own))));
    Ok(options)
}
