use clap::Args;
use regrow_client::exit::{Code, Failure, print, say};
use std::fs::{DirBuilder, File, Permissions, set_permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The files of examples/web.
const FILES: [(&str, &str); 2] = [
    ("regrow.yaml", include_str!("../../../../../examples/web/regrow.yaml")),
    ("server.py", include_str!("../../../../../examples/web/server.py")),
];

/// Programs that the example runs.
const PROGRAMS: [&str; 2] = ["haproxy", "python3"];

/// Write an example to try: three web servers behind HAProxy
///
/// The example needs HAProxy and Python 3. Existing files are never overwritten.
///
/// Example:
///   regrow example && cd regrow-example && regrow up
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Example {
    /// Where to write the files. The folder is created if it does not exist
    #[arg(value_name = "FOLDER", default_value = "regrow-example")]
    folder: PathBuf,
}

impl Example {
    pub(super) fn run(self) -> Result<(), Failure> {
        let folder = &self.folder;
        if let Some(path) = FILES.iter().map(|(name, _)| folder.join(name)).find(|path| path.symlink_metadata().is_ok())
        {
            return Err(Failure::new(Code::Refused, format!("{} exists; nothing was written", path.display()))
                .with_hint("name another folder: regrow example FOLDER"));
        }
        let cannot =
            |path: &Path, error: &std::io::Error| Failure::failed(format!("cannot write {}: {error}", path.display()));
        // Its servers run as an unprivileged user, whatever the umask is.
        let open_to_all = |path: &Path, mode| set_permissions(path, Permissions::from_mode(mode));
        if !folder.exists() {
            let created = DirBuilder::new().recursive(true).create(folder).and_then(|()| open_to_all(folder, 0o755));
            created.map_err(|error| cannot(folder, &error))?;
        }
        for (name, text) in FILES {
            let path = folder.join(name);
            let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
            written.and_then(|()| open_to_all(&path, 0o644)).map_err(|error| cannot(&path, &error))?;
            print(&format!("{}\n", path.display()))?;
        }
        let missing: Vec<&str> = PROGRAMS.into_iter().filter(|program| !is_in_path(program)).collect();
        if !missing.is_empty() {
            say(format!("\nThe example needs {}, which is not installed here.", missing.join(" and ")));
        }
        say(format!(
            "\nNext:\n  \
             cd {}\n  \
             regrow up                       run it until Ctrl-C\n  \
             curl http://127.0.0.1:8080/     in another terminal\n\n\
             If the agent already runs as a service on this machine, use `sudo regrow apply --wait 1m` instead of `regrow up`.",
            shown(folder)
        ));
        Ok(())
    }
}

fn is_in_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // Debian has HAProxy in /usr/sbin, which is not in the PATH of every user, but in that of the agent.
    std::env::split_paths(&path).chain(["/usr/sbin".into()]).any(|folder| folder.join(program).is_file())
}

/// The folder as a shell takes it.
fn shown(folder: &Path) -> String {
    regrow_text::shell::word(&folder.to_string_lossy())
}
