//! The spec of an app that has a Compose file.

use super::app_flags::AppFlags;
use crate::decide::default_spec::{DefaultSpec, Settings};
use regrow_build::app::{Slug, SourceFiles};
use regrow_client::exit::{Failure, plain, say};
use regrow_client::imported::{absolute, environment, read_if_present};
use regrow_compose::{App, Input, OVERRIDE_FILE_NAMES, Translation};
use regrow_model::Name;
use regrow_model::app::join;
use regrow_model::spec::Spec;
use std::path::Path;

/// The source of the values of a Compose file's secrets.
#[derive(Clone, Copy)]
pub(super) enum Values<'a> {
    /// The files on this machine, with this one in place of `.env`.
    Local(Option<&'a Path>),
    /// The cluster has them already.
    Stored,
    /// The same for a preview, which may read no file outside its folder.
    Confined,
}

/// Also prints the settings that are not carried over.
pub(super) fn translate(
    SourceFiles { folder, paths }: &SourceFiles<'_>,
    file: &str,
    DefaultSpec { app, current, .. }: &DefaultSpec<'_>,
    flags: &AppFlags,
    values: Values<'_>,
) -> Result<Translation, Failure> {
    let env_file = match values {
        Values::Local(file) => file,
        Values::Stored | Values::Confined => None,
    };
    if flags.spread == Some(true) && !current.is_private {
        return Err(Failure::usage("`--spread` needs `network: {private: true}` in the cluster's spec"));
    }
    // An app that runs moves only when asked: its images may keep data in volumes that the file does not name.
    let may_spread = flags.spread.unwrap_or(current.is_private && !current.is_pinned);
    let read = |path: &str| {
        let file = folder.join(path);
        if matches!(values, Values::Confined) && file.canonicalize().is_ok_and(|real| !real.starts_with(folder)) {
            return Err(format!("{path} is outside the app's folder"));
        }
        read_if_present(&file)
    };
    let input = Input {
        text: &regrow_text::read(&folder.join(file)).map_err(Failure::usage)?,
        folder: &absolute(folder)?,
        is_same_folder: true,
        project_name: Some(app.as_str()),
        node: current.node.as_ref().map(Name::as_str),
        profiles: &flags.profile,
        env_files: &Vec::from_iter(env_file.map(absolute).transpose()?),
        environment: &environment(),
        read: &read,
    };
    let default = if flags.file.is_empty() { default_override(folder, file, current) } else { None };
    let app = App {
        domains: flags.domain.iter().map(|flag| (flag.service.clone(), flag.domain.clone())).collect(),
        current_domains: current.domains.clone(),
        current_groups: current.sizes.keys().cloned().collect(),
        overrides: flags.file.iter().skip(1).map(String::as_str).chain(default).collect(),
        current_data: current.data.clone(),
        current_volumes: current.volumes.clone(),
        shipped: paths.clone(),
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

/// The override file that is read although no flag names it.
fn default_override(folder: &Path, file: &str, current: &Settings) -> Option<&'static str> {
    let name = OVERRIDE_FILE_NAMES.into_iter().find(|name| folder.join(name).exists())?;
    if current.skips_compose_override {
        say(format!(
            "{name} is left out, because it is usually for development. To read it, add `--file {file} --file {name}`."
        ));
        return None;
    }
    say(format!("{name} overrides {file}, as in the app's earlier releases. To leave it out, add `--file {file}`."));
    Some(name)
}

/// Adds the files that containers only read, also if git ignores them: a site's settings, a certificate, or a built folder.
///
/// `has_own_values`: it has an `--env-file`, so an ignored file of variables can be that of another stage.
pub(super) fn add_mounted_files(
    slug: &mut Slug<'_>,
    folder: &Path,
    spec: &Spec,
    has_own_values: bool,
) -> Result<(), Failure> {
    let volumes = spec.groups.values().flat_map(|group| &group.volumes).filter(|volume| volume.is_path());
    let (read, written): (Vec<_>, Vec<_>) = volumes.partition(|volume| volume.read_only);
    let written = Vec::from_iter(written.iter().filter_map(|volume| join("", &volume.source)));
    for path in read.iter().filter_map(|volume| join("", &volume.source)) {
        let overlaps = |other: &String| Path::new(other).starts_with(&path) || Path::new(&path).starts_with(other);
        let is_replaced = has_own_values && path.rsplit('/').next().is_some_and(|name| name.contains(".env"));
        if folder.join(&path).exists() && !is_replaced && !slug.files.keys().chain(&written).any(overlaps) {
            say(format!("{} is ignored, but is shipped because a service mounts it.", plain(&path)));
            slug.add_ignored(&path)?;
        }
    }
    Ok(())
}
