//! `regrow import compose`.

use super::folder_of;
use clap::Args;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_client::imported::{absolute, environment, read_if_present, write_new};
use regrow_client::target::Target;
use regrow_compose::{FILE_NAMES, Input, Severity};
use regrow_control::status::Status;
use std::path::{Path, PathBuf};
use std::time::Duration;

const STATUS_WAIT_MAX: Duration = Duration::from_secs(5);

/// Translate a Compose file into a spec
///
/// Prints the spec, and lists on standard error what is not carried over or behaves differently.
/// Nothing is started. The spec contains the values of variables, which may be passwords.
///
/// Example:
///   regrow import compose --output regrow.yaml
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Compose {
    /// The Compose file. Default: compose.yaml, compose.yml, docker-compose.yml or docker-compose.yaml
    file: Option<PathBuf>,
    /// Write the spec to this new file, which only you can read
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Write nothing and exit with code 3 if something is not carried over
    #[arg(long)]
    strict: bool,
    /// The project's name. Default: COMPOSE_PROJECT_NAME, the file's `name`, or the name of its folder
    #[arg(long, value_name = "NAME")]
    project_name: Option<String>,
    /// Run all groups on this node. In a cluster, name the one that has the volumes
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Read variables from this file instead of .env. Can be repeated
    #[arg(long, value_name = "FILE")]
    env_file: Vec<PathBuf>,
    /// Also import the services of this profile. Can be repeated
    #[arg(long, value_name = "NAME")]
    profile: Vec<String>,
}

impl Compose {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        let file = self.file.or_else(|| FILE_NAMES.into_iter().map(PathBuf::from).find(|path| path.exists()));
        let file = file.ok_or_else(|| {
            Failure::usage("there is no Compose file in this folder").with_hint("name one: regrow import compose FILE")
        })?;
        let text = regrow_text::read(&file).map_err(Failure::usage)?;
        let folder = absolute(folder_of(&file))?;
        let destination = absolute(self.output.as_deref().map_or(Path::new(""), folder_of))?;
        let input = Input {
            text: &text,
            folder: &folder,
            is_same_folder: destination == folder,
            project_name: self.project_name.as_deref(),
            node: self.node.as_deref(),
            profiles: &self.profile,
            env_files: &self.env_file.iter().map(|path| absolute(path)).collect::<Result<Vec<_>, _>>()?,
            environment: &environment(),
            read: &|path| read_if_present(&Path::new(&folder).join(path)),
        };
        let translation = regrow_compose::translate(&input).map_err(|error| {
            let why: Vec<String> = error.to_string().lines().map(plain).collect();
            Failure::usage(format!("cannot import {}: {}", file.display(), why.join("\n")))
        })?;
        if self.node.is_none() && translation.has_data && has_several_nodes(target).await {
            let hint = "name the one that has them, with --node NAME";
            return Err(
                Failure::usage("on another node, its services would start without their volumes").with_hint(hint)
            );
        }
        let written = if self.strict && translation.notes.iter().any(|note| note.severity == Severity::Lost) {
            let message = "some settings are not carried over; nothing was written";
            Err(Failure::new(Code::Refused, message).with_hint("change them, or leave out --strict"))
        } else {
            self.output.map_or_else(|| print(&translation.spec), |path| write_new(&path, &translation.spec))?;
            Ok(())
        };
        if !translation.notes.is_empty() {
            say(regrow_compose::report(&translation.notes));
        }
        written
    }
}

/// The command also works without a cluster.
async fn has_several_nodes(target: &Target) -> bool {
    let Ok(client) = target.client() else { return false };
    let status = tokio::time::timeout(STATUS_WAIT_MAX, client.get::<Status>("/api/status")).await;
    status.is_ok_and(|status| status.is_ok_and(|status| status.nodes.len() > 1))
}
