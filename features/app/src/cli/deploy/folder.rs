//! `regrow deploy` in the folder of an app.

use super::app_folder::{AppFlags, AppFolder};
use super::compose::Values;
use super::edition::EditionFlags;
use super::secrets::{self, EnvFile, SecretValues};
use super::ship::Shipment;
use super::{diff, local_state, project};
use crate::api::{AppDetails, Diff, NewRelease, Queued};
use crate::cli::{follow, git};
use crate::decide::default_spec::Settings;
use crate::decide::project::{Domains, Mismatch};
use crate::decide::state_warnings::{AppState, LocalState, SpecSource};
use clap::Args;
use regrow_build::app::Slug;
use regrow_build::cache::CacheFolder;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_control::apply::Verb;
use regrow_control::features::app::UploadSettings;
use regrow_model::app::{Edition, Project};
use regrow_model::spec::{Group, Spec};
use regrow_model::{Kind, Name};
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Args, Default, PartialEq)]
pub(super) struct Folder {
    #[command(flatten)]
    app: AppFlags,
    #[command(flatten)]
    edition: EditionFlags,
    /// Give the app the variables of this file, as secrets. Later releases keep them. For a Compose file, it replaces .env
    #[arg(long, value_name = "FILE")]
    env_file: Option<PathBuf>,
    /// The release's description in `regrow deploy ls`. Default: the subject of the last commit
    #[arg(long, short, value_name = "TEXT")]
    message: Option<String>,
    /// Replace the app of this name even if it seems to be another project. This one gets its variables and data
    #[arg(long)]
    take_over: bool,
    /// Print the app's spec, and deploy nothing
    #[arg(long, conflicts_with_all = ["dry_run", "json"])]
    print: bool,
    /// Build and send the files, and print what would change, without changing it
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Folder {
    /// Whether any flag was given. `--dry-run` before a command must not pass for that command's own.
    pub(super) fn has_flags(&self) -> bool {
        *self != Folder::default()
    }

    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let mut folder = AppFolder::open(&self.app, self.print)?;
        // Before the build, so that a wrong cluster or a missing permission shows at once.
        let running = match client.get::<AppDetails>(&format!("/api/apps/{}", folder.deploy)).await {
            Err(failure) if self.print && failure.code == Code::Unreachable => AppDetails::default(),
            running => running?,
        };
        let edition = self.edition.choose(client, &folder, &running).await?;
        match running.id.clone() {
            Some(id) => folder.use_id(id)?,
            None if self.print || edition == Edition::First => {}
            None => {
                return Err(Failure::usage(format!("edition {edition} needs newer agents: run `regrow node upgrade`")));
            }
        }
        let app = &folder.deploy;
        let current = &running.settings;
        let scratch = CacheFolder::of_environment().scratch()?;
        let mut slug = Slug::new(&scratch, &folder.path);
        let sources = if self.print { Vec::new() } else { slug.source_paths()? };
        let variables = self.read_env_file(&folder, &sources, current)?;
        let values = if self.print && self.env_file.is_none() {
            Values::Stored
        } else {
            Values::Local(self.env_file.as_deref())
        };
        let (text, secrets) = folder.spec(&mut slug, current, values, edition.rules())?;
        if self.print {
            return print(&text);
        }
        let resolved = folder.build(&mut slug, &text)?;
        // The agent reports the errors of a derived spec.
        let spec = resolved
            .clone()
            .or_else(|| folder.resolve(&text).ok())
            .map_or_else(|| Spec::empty(app), |resolved| resolved.spec);
        let mut all_values = EnvFile::of(variables.clone().unwrap_or_default(), app)?.secrets;
        all_values.extend(secrets.clone());
        report_state(&folder, &slug, &spec, &all_values);
        let tree = Shipment::of(slug.files, resolved.as_ref())?.send(client, app).await?;
        drop(scratch);

        let env_file = self.env_file.as_ref().filter(|_| folder.is_compose()).map(|path| path.display().to_string());
        let domain = self.app.copy.as_ref().map(|_| self.app.domain.clone()).unwrap_or_default();
        let subject = self.message.clone().or_else(|| git::output(&folder.path, &["log", "-1", "--format=%h %s"]));
        let mut release = NewRelease {
            tree,
            author: git::author(&folder.path),
            subject: subject.unwrap_or_else(|| "from a folder".to_owned()),
            settings: UploadSettings { copy: self.app.copy.clone(), domain, environment: None, env_file },
            new_secrets: Vec::new(),
            edition: Some(edition).filter(|edition| *edition != running.edition.unwrap_or(running.default_edition)),
            variables: BTreeMap::new(),
            secrets: SecretValues::new(),
            project: None,
        };
        let mut to_set = SecretValues::new();
        if edition.rules().release_variables {
            release.variables = variables.unwrap_or_default();
            release.secrets = secrets;
        } else {
            for (name, value) in secrets {
                to_set.insert(self.app.prefixed(&name)?, value);
            }
            if let Some(variables) = variables {
                report_removed(&running, &variables);
                let file = EnvFile::of(variables, app)?;
                to_set.extend(file.secrets);
                release.settings.environment = Some(file.variables);
            }
            release.new_secrets = to_set.keys().cloned().collect();
        }
        release.project = self.identify(client, &folder, &sources, &spec, &release).await?;
        if running.edition.is_some_and(|has| has != edition) && !self.dry_run {
            self.edition.confirm_change(edition, &client.post(&format!("/api/apps/{app}/plan"), &release).await?)?;
        }
        self.release(client, app, &release, &to_set).await
    }

    /// The folder's project, if the agent records projects.
    ///
    /// Errors: the app belongs to another project, and the user has not confirmed the takeover.
    async fn identify(
        &self,
        client: &Client,
        folder: &AppFolder<'_>,
        sources: &[PathBuf],
        spec: &Spec,
        release: &NewRelease,
    ) -> Result<Option<Project>, Failure> {
        let app = &folder.deploy;
        // Another project may have taken the name during the build.
        let running: AppDetails = client.get(&format!("/api/apps/{app}")).await?;
        let Some(origin) = &running.origin else { return Ok(None) };
        let project = project::describe(folder, sources, self.env_file.as_deref());
        let is_new = origin.project.is_none() && origin.subjects.is_empty();
        // The agent refuses to turn an app into a copy, or a copy into an app.
        let is_refused = origin.copy != self.app.copy && !origin.is_removed;
        if self.take_over || is_new || is_refused {
            return Ok(Some(project));
        }
        let named = match (folder.spec_source(), &self.app.copy) {
            (SpecSource::Written, None) => spec.routes.values().flat_map(|route| &route.domain).collect(),
            _ => self.app.domain.iter().collect(),
        };
        let domains = Domains::compare(&running.settings.domains.values().flatten().collect(), &named);
        match project::check(folder, sources, &project, origin, domains) {
            Ok(()) => {}
            Err(Mismatch::Domain(_))
                if origin.project.is_none() && changes_only_routes(client, app, release).await? => {}
            Err(mismatch) => project::confirm_takeover(app, origin, &mismatch, self.dry_run)?,
        }
        Ok(Some(project))
    }

    /// A Compose file reads its variables itself.
    fn read_env_file(
        &self,
        folder: &AppFolder<'_>,
        sources: &[PathBuf],
        current: &Settings,
    ) -> Result<Option<BTreeMap<String, String>>, Failure> {
        match &self.env_file {
            _ if self.print => Ok(None),
            None => {
                if self.app.copy.is_some() {
                    secrets::report_shipped(sources);
                }
                self.check_without_env_file(folder, current).map(|()| None)
            }
            Some(path) => {
                secrets::check_not_shipped(path, &folder.path, sources)?;
                (!folder.is_compose()).then(|| secrets::read_variables(path)).transpose()
            }
        }
    }

    /// A Compose file then reads `.env`, which must not replace the secrets of another file, or give a copy those of the app.
    fn check_without_env_file(&self, folder: &AppFolder<'_>, current: &Settings) -> Result<(), Failure> {
        let has_default = folder.path.join(".env").is_file();
        if !folder.is_compose() {
            if has_default && current.sizes.is_empty() {
                say(".env stays on this machine. To give the app such variables, add `--env-file FILE`.");
            }
            Ok(())
        } else if let Some(file) = &current.env_file {
            let deploy = &folder.deploy;
            Err(Failure::usage(format!(
                "{deploy} has its variables from a file: add `--env-file {}` again",
                plain(file)
            )))
        } else if has_default && self.app.copy.is_some() {
            Err(Failure::usage("the copy would get the app's passwords from .env: add `--env-file FILE` with its own"))
        } else {
            Ok(())
        }
    }

    async fn release(
        &self,
        client: &Client,
        app: &Name,
        release: &NewRelease,
        secrets: &SecretValues,
    ) -> Result<(), Failure> {
        let mut has_changed_secrets = false;
        // A new value reaches the groups that use it at once, so none is set for a release that is refused.
        if self.dry_run || !secrets.is_empty() {
            let plan: Diff = client.post(&format!("/api/apps/{app}/plan"), release).await?;
            if plan.refused.is_none() {
                has_changed_secrets = secrets::set(client, secrets, self.dry_run).await?;
            }
            if self.dry_run || plan.refused.is_some() {
                return diff::show(&plan, "this release", self.json && self.dry_run);
            }
        }
        let queued: Queued = client.post(&format!("/api/apps/{app}/releases"), release).await?;
        follow::run(client, app, &queued, follow::Purpose::Deploy, self.json).await.map_err(|mut failure| {
            if has_changed_secrets {
                failure.message += "\n  the secrets keep their new values; to undo that, deploy with the earlier ones";
            }
            failure
        })
    }
}

/// In edition 1, an environment file replaces all variables.
fn report_removed(running: &AppDetails, variables: &BTreeMap<String, String>) {
    let removed: Vec<&str> =
        running.variables.iter().filter(|name| !variables.contains_key(*name)).map(String::as_str).collect();
    if !removed.is_empty() {
        say(format!("warning: --env-file removes {}; `regrow env set` changes single variables", removed.join(", ")));
    }
}

/// Whether a release is the running one with other domains.
async fn changes_only_routes(client: &Client, app: &Name, release: &NewRelease) -> Result<bool, Failure> {
    let plan: Diff = client.post(&format!("/api/apps/{app}/plan"), release).await?;
    // A release command counts as created.
    let mut changed = plan.differences.iter().filter(|difference| difference.verb != Verb::Create);
    Ok(changed.all(|difference| difference.object.kind == Kind::Route))
}

/// Warns of state that the app's instances would not share, and of data that one machine holds.
fn report_state(folder: &AppFolder<'_>, slug: &Slug<'_>, spec: &Spec, secrets: &SecretValues) {
    let volumes = |group: &Group| match (group.image_folder(), &group.image) {
        (Some(source), _) => slug.volumes_of_built(&source),
        (None, Some(image)) => slug.volumes_of(image),
        (None, None) => Vec::new(),
    };
    let image_volumes = spec.groups.iter().map(|(name, group)| (name, volumes(group))).collect();
    let mut local = local_state::find(&folder.path);
    let urls = secrets.iter().filter(|(_, value)| value.starts_with("sqlite") && value.contains(":/"));
    local.extend(urls.map(|(name, _)| LocalState::SqliteUrl(name.clone())));
    let state = AppState { spec, source: folder.spec_source(), image_volumes, local };
    for [finding, remedy] in state.warnings() {
        say(format!("warning: {}\n  {}", plain(&finding), plain(&remedy)));
    }
    if state.has_data() {
        say("The app has data. Data with one copy does not survive the loss of its machine, so back it up.");
    }
}
