//! The spec of an app that has a Compose file.

use super::app_folder::AppFlags;
use crate::decide::default_spec::DefaultSpec;
use regrow_client::exit::{Failure, plain, say};
use regrow_client::imported::{absolute, environment, read_if_present};
use regrow_compose::{App, Input, Translation};
use regrow_model::Name;
use std::path::Path;

/// The source of the values of a Compose file's secrets.
#[derive(Clone, Copy)]
pub(super) enum Values<'a> {
    /// The files on this machine, with this one in place of `.env`.
    Local(Option<&'a Path>),
    /// The cluster has them already.
    Stored,
}

/// Also prints the settings that are not carried over.
pub(super) fn translate(
    folder: &Path,
    file: &str,
    DefaultSpec { app, domains, current }: &DefaultSpec<'_>,
    flags: &AppFlags,
    values: Values<'_>,
) -> Result<Translation, Failure> {
    let env_file = match values {
        Values::Local(file) => file,
        Values::Stored => None,
    };
    if flags.spread == Some(true) && !current.is_private {
        return Err(Failure::usage("`--spread` needs `network: {private: true}` in the cluster's spec"));
    }
    // An app that runs moves only when asked: its images may keep data in volumes that the file does not name.
    let may_spread = flags.spread.unwrap_or(current.is_private && !current.is_pinned);
    let input = Input {
        text: &regrow_text::read(&folder.join(file)).map_err(Failure::usage)?,
        folder: &absolute(folder)?,
        is_same_folder: true,
        project_name: Some(app.as_str()),
        node: current.node.as_ref().map(Name::as_str),
        profiles: &[],
        env_files: &Vec::from_iter(env_file.map(absolute).transpose()?),
        environment: &environment(),
        read: &|path| read_if_present(&folder.join(path)),
    };
    let kept = current.domains.values().next().map_or(&[][..], Vec::as_slice);
    let app = App {
        domains: if domains.is_empty() { kept } else { domains },
        copy: flags.copy.as_ref().map(Name::as_str),
        sets_secrets: matches!(values, Values::Local(_)),
        may_spread,
    };
    let translation = regrow_compose::translate_app(&input, &app).map_err(|error| {
        let why: Vec<String> = error.to_string().lines().map(plain).collect();
        Failure::usage(format!("cannot deploy {file}: {}", why.join("\n")))
    })?;
    if !translation.notes.is_empty() {
        say(regrow_compose::report(&translation.notes));
    }
    Ok(translation)
}
