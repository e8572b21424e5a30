//! Warns of state that an app's instances would not share, and of data that one machine holds.

use super::app_folder::AppFolder;
use super::local_state;
use crate::decide::default_spec::Settings;
use crate::decide::state_warnings::{LocalState, StateSources};
use crate::wire::NewRelease;
use regrow_build::app::Slug;
use regrow_client::exit::{Failure, plain, say};
use regrow_model::Name;
use regrow_model::spec::{Group, Spec};
use std::path::Path;

pub(super) fn show(
    folder: &AppFolder<'_>,
    slug: &Slug<'_>,
    spec: &Spec,
    release: &NewRelease,
    current: &Settings,
) -> Result<(), Failure> {
    let volumes = |group: &Group| match (group.image_source(), &group.image) {
        (Some(source), _) => slug.images.get(&source.key()).map(|image| image.volumes.clone()).unwrap_or_default(),
        (None, Some(image)) => slug.volumes_of(image),
        (None, None) => Vec::new(),
    };
    let image_volumes = spec.groups.iter().map(|(name, group)| (name, volumes(group))).collect();
    let mut local = local_state::find(&folder.path);
    if current.has_database_url
        && let Some(fallback) = local_state::fallback_database(&folder.path)
    {
        local.retain(|state| !matches!(state, LocalState::Sqlite(path) if Path::new(path).ends_with(&fallback)));
    }
    let variables = release.variables.iter().map(|(name, value)| (name.as_str(), value));
    let secrets = release.secrets.iter().map(|(name, value)| (name.as_str(), value));
    let urls = variables.chain(secrets).filter(|(_, value)| value.starts_with("sqlite") && value.contains(":/"));
    local.extend(urls.map(|(name, _)| LocalState::SqliteUrl(name.to_owned())));
    let state = StateSources { spec, source: folder.spec_source(), image_volumes, local };
    let names = |group: &Name| [group.to_string(), format!("{}-{group}", folder.app)];
    let is_running = |group: &Name| names(group).iter().any(|name| current.sizes.contains_key(name));
    if let Some([finding, remedy]) = state.new_volume_without_backup(is_running) {
        return Err(Failure::usage(format!("{}; nothing was deployed\n  {}", plain(&finding), plain(&remedy))));
    }
    for [finding, remedy] in state.warnings() {
        say(format!("warning: {}\n  {}", plain(&finding), plain(&remedy)));
    }
    if state.has_data() {
        say("The app has data, which is backed up every hour by default: `regrow backup ls` shows when and where.");
    }
    Ok(())
}
