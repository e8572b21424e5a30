//! `regrow deploy` in the folder of an app.

use super::app_flags::AppFlags;
use super::app_folder::{AppFolder, SpecText, images_of};
use super::builds::Builds;
use super::compose::Values;
use super::hashes::KnownHashes;
use super::secrets::{self, SecretValues};
use super::{compose, detection, diff, env_file, place, project, sandbox, state_report};
use crate::cli::{follow, git};
use crate::decide::default_spec::DATABASE_URL;
use crate::decide::manifest::Manifest;
use crate::decide::project::{Domains, Mismatch};
use crate::decide::state_warnings::{SpecSource, sqlite_file_of_url};
use crate::wire::builds::Refresh;
use crate::wire::{AppDetails, Diff, NewRelease, Queued};
use clap::Args;
use regrow_app_planner::UploadSettings;
use regrow_build::app::LocalOptions;
use regrow_build::cache::CacheFolder;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_model::app::{Project, SandboxChoice, Tree};
use regrow_model::spec::{BuildPlace, Engine, Spec};
use regrow_model::{Kind, Name, format};
use regrow_plan::Verb;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

#[derive(Args, Default, PartialEq)]
pub(super) struct Folder {
    #[command(flatten)]
    app: AppFlags,
    /// Whether the app runs in a sandbox, unless its spec has `sandbox`. Later releases keep it. Default: as it is; a new app gets one
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    sandbox: Option<bool>,
    #[command(flatten)]
    refresh: Refresh,
    /// Give the app a database, unless it has one: `postgres` or `valkey`; can be repeated. Later releases keep it
    #[arg(long, value_name = "ENGINE")]
    db: Vec<Engine>,
    /// Install the distribution's Docker on all nodes that have none
    #[arg(long, conflicts_with_all = ["dry_run", "print"])]
    install_docker: bool,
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
    /// Send the files, and print what would change, without changing it. Only a local build runs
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
        let mut running = self.look_up(client, &mut folder).await?;
        let may_ask = !self.print && !self.dry_run && !self.json;
        let sandbox = sandbox::choose(self.sandbox, &folder, &running.settings, may_ask)?;
        if let Some(is_wanted) = sandbox {
            running.settings.sandbox = SandboxChoice::of(is_wanted);
            running.settings.builds_locally &= !is_wanted;
        }
        let was_compose = folder.is_compose();
        let mut variables = self.read_env_file(&folder);
        let of_file = variables.as_ref().ok().and_then(Option::as_ref);
        place::choose(&mut folder, &running, of_file)?;
        if was_compose {
            // Its Compose file may have been left out just now.
            variables = self.read_env_file(&folder);
        }
        let scratch = CacheFolder::of_environment().scratch()?;
        let mut slug = folder.slug(&scratch);
        let env_file = self.env_file.as_deref();
        // A file that would be shipped is reported before a mistake in it. `--print` reports neither.
        let (sources, variables) = if self.print {
            (Vec::new(), variables.unwrap_or_default())
        } else {
            (env_file::checked_sources(&folder, &slug, env_file, &running.settings)?, variables?)
        };
        let variables = variables.unwrap_or_default();
        self.check_databases_are_used(&running, &variables)?;
        let of_spec = folder.written_spec().into_iter().flat_map(|spec| spec.databases.values()).map(|it| it.engine);
        if of_spec.chain(self.db.iter().copied()).any(|engine| engine == Engine::Postgres)
            && !running.engines.contains(&Engine::Postgres)
        {
            folder.check_reads_database_url(&slug)?;
        }
        if let Some(url) = variables.get(DATABASE_URL) {
            running.settings.has_database_url = sqlite_file_of_url(url).is_none();
        }
        running.settings.has_database_url |= self.db.contains(&Engine::Postgres);
        let app = &folder.deploy;
        let current = &running.settings;
        let reuses_dependencies = !self.refresh.no_cache;
        slug.local = LocalOptions { variables: variables.clone(), compiles_byte_code: true, reuses_dependencies };
        let mut release = NewRelease { sandbox, variables, began_at: running.at, ..self.new_release(&folder) };
        let variable_names = running.variables.iter().chain(release.variables.keys()).cloned().collect();
        let builds = Builds {
            client,
            app,
            hashes: KnownHashes::of_folder(&folder.top, scratch.cache()),
            refresh: self.refresh,
            variables: if self.print { BTreeSet::new() } else { variable_names },
            image_place: self.image_place(client, &folder, &running).await?,
            timeout: folder.written_spec().map(|spec| spec.builder.clone()).unwrap_or_default().timeout,
            release: release.clone(),
            output: Default::default(),
        };

        if let Some(source) = folder.own_image(current)? {
            builds.add_image(&mut slug, source, &BTreeMap::new()).await?;
        }
        let is_from_cluster = self.print && self.env_file.is_none();
        let values = if is_from_cluster { Values::Stored } else { Values::Local(env_file) };
        let SpecText { text, secrets, build_variables } = folder.spec(&slug, current, values)?;
        if self.print {
            return print(&text);
        }
        let resolved = folder.add_files(&mut slug, &text)?;
        // The agent reports the errors of a derived spec.
        let spec = resolved
            .clone()
            .or_else(|| folder.resolve(&text).ok())
            .map_or_else(|| Spec::empty(app), |resolved| resolved.spec);
        // A copy never gets the passwords of its app, and those are what ignored files often have.
        if folder.is_compose() && self.app.copy.is_none() {
            compose::add_mounted_files(&mut slug, &folder.path, &spec, self.env_file.is_some())?;
        }
        for source in images_of(resolved.as_ref()) {
            builds.add_image(&mut slug, source, &build_variables).await?;
        }
        release.secrets = secrets;
        state_report::show(&folder, &slug, &spec, &release, current)?;
        let plan = slug.plan.take();
        if plan.is_some() && current.is_released && running.build.is_none() && place::asked(&folder).is_none() {
            say(
                "warning: from this release on, the nodes build the app, without this machine's package sources; `--build local` keeps it here",
            );
        }
        release.tree = builds.send(slug, resolved.as_ref().filter(|_| plan.is_none())).await?;
        drop(scratch);

        // Before a build on a node, because that gets the app's secrets.
        release.project = Some(self.identify(client, &folder, &sources, &spec, &release).await?);
        match plan {
            Some(plan) if self.dry_run => detection::show(&plan),
            Some(_) => {
                release.tree = builds.build(release.tree).await?;
                if !current.is_released {
                    release.project = Some(self.identify(client, &folder, &sources, &spec, &release).await?);
                }
            }
            None => {}
        }
        release.build_output = builds.output();
        self.release(client, app, &release).await
    }

    /// The app as it runs.
    async fn look_up(&self, client: &Client, folder: &mut AppFolder<'_>) -> Result<AppDetails, Failure> {
        let running = match client.get::<AppDetails>(&format!("/api/apps/{}", folder.deploy)).await {
            Err(failure) if self.print && failure.code == Code::Unreachable => return Ok(AppDetails::default()),
            running => running?,
        };
        if running.format < format::CURRENT {
            let message = "the cluster has an earlier release of Regrow: run `regrow node upgrade`";
            return Err(Failure::new(Code::Refused, message));
        }
        if let Some(id) = &running.id {
            folder.use_id(id.clone())?;
        }
        Ok(running)
    }

    /// A variable of the app would override the URL of a new database.
    fn check_databases_are_used(
        &self,
        running: &AppDetails,
        of_file: &BTreeMap<String, String>,
    ) -> Result<(), Failure> {
        for engine in self.db.iter().filter(|engine| !running.engines.contains(engine)) {
            let variable = engine.variable();
            let remedy = if of_file.contains_key(variable) {
                "remove it from the file of --env-file".to_owned()
            } else if running.variables.contains(variable) {
                format!("run `regrow db add {engine} --replace-variable`")
            } else {
                continue;
            };
            let message = format!("the app has its own {variable}, so it would not use the new database");
            return Err(Failure::new(Code::Refused, message).with_hint(remedy));
        }
        Ok(())
    }

    /// `None` also for a Compose file, which reads it itself.
    fn read_env_file(&self, folder: &AppFolder<'_>) -> Result<Option<BTreeMap<String, String>>, Failure> {
        self.env_file.as_deref().filter(|_| !folder.is_compose()).map(secrets::read_variables).transpose()
    }

    /// `None`: no image is built.
    async fn image_place(
        &self,
        client: &Client,
        folder: &AppFolder<'_>,
        running: &AppDetails,
    ) -> Result<Option<BuildPlace>, Failure> {
        let mut builder = running.builder;
        let is_missing = !running.settings.builds_locally
            && builder.may_build_images
            && !builder.has_docker
            && !builder.has_container_nodes;
        if self.dry_run {
            builder.has_docker |= is_missing;
        } else if self.install_docker || is_missing && folder.has_containers() && !self.print {
            builder.has_docker = place::offer_docker(client, self.install_docker).await?;
        }
        Ok(Some(place::of_images(folder, &running.settings, builder))
            .filter(|place| !self.dry_run || *place == BuildPlace::Local))
    }

    /// A release that has neither files nor values yet.
    fn new_release(&self, folder: &AppFolder<'_>) -> NewRelease {
        let env_file = self.env_file.as_ref().filter(|_| folder.is_compose()).map(|path| path.display().to_string());
        let domain = self.app.copy.as_ref().map(|_| self.app.domains()).unwrap_or_default();
        let subject = self.message.clone().or_else(|| git::output(&folder.path, &["log", "-1", "--format=%h %s"]));
        NewRelease {
            tree: Manifest::of(&Tree::default()).id,
            author: git::author(&folder.path),
            subject: subject.unwrap_or_else(|| "from a folder".to_owned()),
            settings: UploadSettings { copy: self.app.copy.clone(), domain, env_file },
            format: format::CURRENT,
            sandbox: None,
            variables: BTreeMap::new(),
            secrets: SecretValues::new(),
            project: None,
            began_at: None,
            pull: self.refresh.pull,
            databases: self.db.clone(),
            build_output: String::new(),
        }
    }

    /// The folder's project.
    ///
    /// Errors: the app belongs to another project, and the user has not confirmed the takeover.
    async fn identify(
        &self,
        client: &Client,
        folder: &AppFolder<'_>,
        sources: &[PathBuf],
        spec: &Spec,
        release: &NewRelease,
    ) -> Result<Project, Failure> {
        let app = &folder.deploy;
        // Another project may have taken the name during the build.
        let running: AppDetails = client.get(&format!("/api/apps/{app}")).await?;
        let origin = &running.origin;
        let project = project::describe(folder, sources, self.env_file.as_deref());
        let is_new = origin.project.is_none() && origin.subjects.is_empty();
        // The agent refuses to turn an app into a copy, or a copy into an app.
        let is_refused = origin.copy != self.app.copy && !origin.is_removed;
        if self.take_over || is_new || is_refused {
            return Ok(project);
        }
        let named = match (folder.spec_source(), &self.app.copy) {
            (SpecSource::Written, None) => spec.routes.values().flat_map(|route| &route.domain).collect(),
            _ => self.app.domain.iter().map(|flag| &flag.domain).collect(),
        };
        let domains = Domains::compare(&running.settings.domains.values().flatten().collect(), &named);
        match project::check(folder, sources, &project, origin, domains) {
            Ok(()) => {}
            Err(Mismatch::Domain(_))
                if origin.project.is_none() && changes_only_routes(client, app, release).await? => {}
            Err(mismatch) => project::confirm_takeover(app, origin, &mismatch, self.dry_run)?,
        }
        Ok(project)
    }

    async fn release(&self, client: &Client, app: &Name, release: &NewRelease) -> Result<(), Failure> {
        if self.dry_run {
            let plan: Diff = client.post(&format!("/api/apps/{app}/plan"), release).await?;
            return diff::show(&plan, "this release", self.json);
        }
        let queued: Queued = client.post(&format!("/api/apps/{app}/releases"), release).await?;
        follow::run(client, app, &queued, follow::Purpose::Deploy, self.json).await
    }
}

/// Whether a release is the running one with other domains.
async fn changes_only_routes(client: &Client, app: &Name, release: &NewRelease) -> Result<bool, Failure> {
    let plan: Diff = client.post(&format!("/api/apps/{app}/plan"), release).await?;
    // A release command counts as created.
    let mut changed = plan.differences.iter().filter(|difference| difference.verb != Verb::Create);
    Ok(changed.all(|difference| difference.object.kind == Kind::Route))
}
