//! The folder of an app: its spec, and the files that the spec needs.

use super::app_file::{AppFile, compose_file, default_file};
use super::app_flags::AppFlags;
use super::compose::{self, Values};
use super::secrets::SecretValues;
use super::{detection, kept_files};
use crate::decide::default_spec::{DefaultSpec, DockerfileImage, Settings};
use crate::decide::project::default_name;
use crate::decide::state_warnings::SpecSource;
use regrow_build::Scratch;
use regrow_build::app::{Process, Slug, procfile};
use regrow_client::bundle::{self, DEFAULT};
use regrow_client::exit::{Failure, plain, say};
use regrow_compose::to_yaml;
use regrow_control::apply::{self, ResolveErrors, SizeLimit};
use regrow_model::Name;
use regrow_model::app::{CopyFiles, Prefix};
use regrow_model::spec::{BuildPlace, Group, ImageBuild, ImageSource, Provider, Spec};
use regrow_plan::Resolved;
use regrow_spec::SourceFile;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(super) struct AppFolder<'a> {
    pub(super) flags: &'a AppFlags,
    pub(super) path: PathBuf,
    /// The folder that is shipped: `path`, or the workspace that it is a package of.
    pub(super) top: PathBuf,
    file: AppFile,
    pub(super) app: Name,
    /// The name of its deploy: that of the app, or of the copy.
    pub(super) deploy: Name,
    /// Where its processes are built.
    place: BuildPlace,
}

/// The text of a spec, and the values that a Compose file brings along.
#[derive(Default)]
pub(super) struct SpecText {
    pub(super) text: String,
    pub(super) secrets: SecretValues,
    /// For the builds of its images.
    pub(super) build_variables: BTreeMap<String, String>,
}

impl<'a> AppFolder<'a> {
    /// `is_printed`: the spec is only printed, perhaps into the folder.
    pub(super) fn open(flags: &'a AppFlags, is_printed: bool) -> Result<AppFolder<'a>, Failure> {
        let named = flags.folder.as_deref().unwrap_or(Path::new("."));
        let path = named
            .canonicalize()
            .map_err(|error| Failure::usage(format!("cannot open {}: {error}", named.display())))?;
        let name =
            flags.file.first().map_or_else(|| default_file(&path, is_printed), |name| Ok(Some(name.as_str())))?;
        let file = name.map_or(Ok(AppFile::Missing), |name| AppFile::read(&path, name, flags.copy.as_ref()))?;
        if let Some(message) = flags.only_for_compose().filter(|_| !matches!(file, AppFile::Compose(_))) {
            return Err(Failure::usage(message));
        }
        let app = app_name(flags, &path, &file)?;
        let deploy = flags.prefixed(&app)?;
        Ok(AppFolder { flags, top: path.clone(), path, file, app, deploy, place: BuildPlace::Local })
    }

    /// Lets the nodes build its processes.
    pub(super) fn build_on_server(&mut self, current: &Settings) {
        self.place = BuildPlace::Server;
        if let AppFile::Compose(file) = &self.file
            && self.flags.file.is_empty()
            && !current.has_networks
            && detection::has_manifest(&self.path)
            && regrow_compose::has_only_backing_services(&regrow_text::read(&self.path.join(file)).unwrap_or_default())
        {
            say(format!(
                "{file} has only servers for development, so it is left out. To deploy those instead, add `--file {file}`."
            ));
            self.file = AppFile::Missing;
        }
        if matches!(self.file, AppFile::Procfile(_) | AppFile::Missing) {
            self.top = detection::workspace_of(&self.path).unwrap_or(&self.path).to_owned();
        }
    }

    /// An empty slug for it.
    pub(super) fn slug<'s>(&'s self, scratch: &'s Scratch) -> Slug<'s> {
        let inherited = self.written_spec().map(|spec| spec.inherited_files.clone()).unwrap_or_default();
        let mut slug = Slug::new(scratch, &self.top);
        slug.copy = self.flags.copy.as_ref().map(|stage| CopyFiles { stage: stage.to_string(), inherited });
        slug
    }

    /// Its path in the folder that is shipped.
    pub(super) fn member(&self) -> &str {
        self.path.strip_prefix(&self.top).ok().and_then(Path::to_str).unwrap_or_default()
    }

    /// Whether only a build on the nodes can run it.
    pub(super) fn needs_server_build(&self) -> bool {
        matches!(self.file, AppFile::Missing) && !procfile::has_default(&self.path)
    }

    /// Its regrow.yaml.
    pub(super) fn written_spec(&self) -> Option<&Spec> {
        let AppFile::Spec(spec, _) = &self.file else { return None };
        Some(spec)
    }

    /// Whether it is known to run containers.
    pub(super) fn has_containers(&self) -> bool {
        let in_spec = |spec: &Spec| spec.groups.values().any(|group| group.provider == Provider::Docker);
        matches!(self.file, AppFile::Dockerfile(_) | AppFile::Compose(_)) || self.written_spec().is_some_and(in_spec)
    }

    /// A renamed app keeps the names of its records and groups.
    pub(super) fn use_id(&mut self, id: Name) -> Result<(), Failure> {
        self.app = Name::new(Prefix::new(&id, self.flags.copy.as_ref()).app()).map_err(Failure::usage)?;
        self.deploy = id;
        Ok(())
    }

    pub(super) fn is_compose(&self) -> bool {
        matches!(self.file, AppFile::Compose(_))
    }

    pub(super) fn spec_source(&self) -> SpecSource {
        match self.file {
            AppFile::Spec(..) => SpecSource::Written,
            AppFile::Compose(_) => SpecSource::Compose,
            AppFile::Procfile(_) | AppFile::Dockerfile(_) | AppFile::Missing => SpecSource::Derived,
        }
    }

    /// Whether the app is named after the folder.
    pub(super) fn has_derived_name(&self) -> bool {
        self.flags.name.is_none() && self.spec_source() != SpecSource::Written
    }

    /// The name of its Compose project. `env_file` replaces `.env`.
    pub(super) fn compose_name(&self, env_file: Option<&Path>) -> Option<String> {
        let AppFile::Compose(file) = &self.file else { return None };
        let env_text = regrow_text::read(env_file.unwrap_or(&self.path.join(".env"))).unwrap_or_default();
        regrow_compose::written_name(&regrow_text::read(&self.path.join(file)).ok()?, &env_text)
    }

    /// The image that its spec follows from. The slug must have it before [`AppFolder::spec`].
    pub(super) fn own_image(&self, current: &Settings) -> Result<Option<ImageSource>, Failure> {
        let AppFile::Dockerfile(name) = &self.file else { return Ok(None) };
        self.check_not_compose(current)?;
        Ok(Some(image_of(name)))
    }

    /// `values` is for a Compose file.
    pub(super) fn spec(&self, slug: &Slug<'_>, current: &Settings, values: Values<'_>) -> Result<SpecText, Failure> {
        let default = DefaultSpec { app: &self.app, domains: &self.flags.domains(), current };
        let of_processes = |processes: &[Process]| self.spec_of_processes(slug, &default, processes);
        let text = match &self.file {
            AppFile::Spec(_, text) => text.clone(),
            AppFile::Procfile(processes) => of_processes(&detection::in_member(processes, self.member()))?,
            AppFile::Missing if self.place == BuildPlace::Server => {
                of_processes(&detection::processes(&slug.source_files()?, self.member(), &default)?)?
            }
            AppFile::Missing if self.needs_server_build() => {
                return Err(Failure::usage(format!("there is no {DEFAULT}, Procfile, Dockerfile or compose.yaml in {}", self.path.display())).with_hint("write a Procfile with a line like `web: node server.js`, or let the nodes build it with `--sandbox --build server`"));
            }
            AppFile::Missing => of_processes(&procfile::read(&self.path)?)?,
            AppFile::Dockerfile(name) => {
                let source = image_of(name);
                let facts = &slug.images[&source.key()];
                to_yaml(&default.of_dockerfile(&DockerfileImage {
                    build: &source.build,
                    exposed: &facts.exposed,
                    volumes: &facts.volumes,
                    start_period: facts.start_period,
                    has_own_init: facts.has_own_init,
                }))
            }
            AppFile::Compose(file) => {
                let translation = compose::translate(&slug.source_files()?, file, &default, self.flags, values)?;
                let mut text = translation.spec;
                if !translation.external.is_empty() {
                    text += &format!("external: {}\n", serde_json::json!(translation.external));
                }
                return Ok(SpecText {
                    text,
                    secrets: translation.secrets,
                    build_variables: translation.build_variables,
                });
            }
        };
        Ok(SpecText { text, ..SpecText::default() })
    }

    /// Adds the spec, the app's files, and either its dependencies or the plan of its build. Returns the spec if that may
    /// need images, or not all files.
    pub(super) fn add_files(&self, slug: &mut Slug<'_>, text: &str) -> Result<Option<Resolved>, Failure> {
        let installs = !self.flags.no_install;
        let runtime = self.flags.runtime.as_deref();
        let resolved = match (&self.file, self.place) {
            (AppFile::Dockerfile(_), _) => None,
            (AppFile::Procfile(_) | AppFile::Missing, BuildPlace::Local) => {
                slug.add_app(installs, runtime, &[]).map(|()| None)?
            }
            _ => Some(self.resolve(text)?),
        };
        if let Some(Resolved { spec, .. }) = &resolved {
            let has_processes = spec.groups.values().any(|group| group.provider == Provider::Process);
            if self.place == BuildPlace::Server && (has_processes || !spec.build.is_empty()) {
                detection::add_plan(slug, self.member(), spec, installs)?;
            } else if !spec.packages.is_empty() {
                return Err(Failure::usage("`packages` is for processes that the nodes build: add `--build server`"));
            } else {
                slug.add_app(has_processes && installs, runtime, &spec.build)?;
            }
        }
        slug.add_text(DEFAULT, text, false)?;
        Ok(resolved)
    }

    pub(super) fn resolve(&self, text: &str) -> Result<Resolved, Failure> {
        let name = self.flags.file.first().map_or(DEFAULT, String::as_str).to_owned();
        let refuse = |errors: ResolveErrors| Failure::usage(errors.render(&[(name.clone(), text.to_owned())], false));
        let files = [SourceFile { name: name.clone(), text: text.to_owned() }];
        let spec = match &self.file {
            AppFile::Spec(spec, _) => Spec::clone(spec),
            AppFile::Procfile(_) | AppFile::Dockerfile(_) | AppFile::Missing | AppFile::Compose(_) => {
                regrow_spec::load(&files).map_err(|errors| refuse(errors.into()))?
            }
        };
        let sources = bundle::template_sources(&spec, &self.path)?;
        apply::with_sources("/", spec, &sources, SizeLimit::FULL).map_err(refuse)
    }

    fn spec_of_processes(
        &self,
        slug: &Slug<'_>,
        default: &DefaultSpec<'_>,
        processes: &[Process],
    ) -> Result<String, Failure> {
        let current = default.current;
        let mut data = current.data.clone();
        let mut processes = processes.to_vec();
        if self.place == BuildPlace::Server {
            let files = slug.source_files()?;
            if !current.is_released {
                data = kept_files::find(&files, self.member(), &slug.local.variables, current.has_database_url);
            }
            if !current.is_released {
                detection::warn_of_missing_migration(&files, &processes);
            }
            processes.extend(kept_files::migration_of_build(&files, &data, &processes));
        }
        let lines = Vec::from_iter(processes.iter().map(|process| (process.name.clone(), process.shell_line())));
        let spec = default.of_procfile(&lines, &data).map_err(Failure::usage)?;
        Ok(to_yaml(&spec))
    }

    /// Refuses a new PostgreSQL for code that would go on writing to SQLite.
    pub(super) fn check_reads_database_url(&self, slug: &Slug<'_>) -> Result<(), Failure> {
        let files = slug.source_files()?;
        let find =
            |source: &regrow_detect::Source<'_>| regrow_detect::sqlite::only_database_of_django(source).map(plain);
        let Some(settings) = files.detect(self.member(), find) else { return Ok(()) };
        let hint = "add the packages dj-database-url and psycopg[binary], and end the file with these lines:\n    \
                    import dj_database_url\n    DATABASES = {\"default\": dj_database_url.config()}";
        Err(Failure::usage(format!("{settings} has only SQLite, so the app would not use its PostgreSQL"))
            .with_hint(hint))
    }

    /// A forgotten `--file` must not replace all services of a Compose file by one.
    fn check_not_compose(&self, current: &Settings) -> Result<(), Failure> {
        let Some(file) = compose_file(&self.path).filter(|_| self.flags.file.is_empty()) else { return Ok(()) };
        if current.has_networks {
            let deploy = &self.deploy;
            return Err(Failure::usage(format!(
                "{deploy} runs a Compose file: add `--file {file}`, or `--file Dockerfile`"
            )));
        }
        say(format!("Building the Dockerfile. To deploy all services of {file}, add `--file {file}`."));
        Ok(())
    }
}

/// Each image that is built for a spec, once.
pub(super) fn images_of(resolved: Option<&Resolved>) -> Vec<ImageSource> {
    let sources = resolved.iter().flat_map(|resolved| resolved.spec.groups.values()).filter_map(Group::image_source);
    BTreeMap::from_iter(sources.map(|source| (source.key(), source))).into_values().collect()
}

fn image_of(dockerfile: &str) -> ImageSource {
    let dockerfile = (dockerfile != "Dockerfile").then(|| dockerfile.to_owned());
    ImageSource { folder: String::new(), build: ImageBuild { dockerfile, ..ImageBuild::default() } }
}

fn app_name(flags: &AppFlags, folder: &Path, file: &AppFile) -> Result<Name, Failure> {
    match file {
        AppFile::Spec(spec, _)
            if flags.name.is_some() && flags.name != spec.app || !flags.domain.is_empty() && flags.copy.is_none() =>
        {
            Err(Failure::usage(format!(
                "this app has a {DEFAULT}: write `app` and `domain` there, instead of --name and --domain"
            )))
        }
        AppFile::Spec(spec, _) => spec.app.clone().ok_or_else(|| {
            Failure::usage(format!("{DEFAULT} is the spec of a cluster"))
                .with_hint("run `regrow apply`, or change its `cluster:` to `app:`")
        }),
        AppFile::Procfile(_) | AppFile::Dockerfile(_) | AppFile::Missing | AppFile::Compose(_) => {
            let own = default_name(folder);
            let name = flags.name.clone().or(Name::new(&own).ok());
            name.ok_or_else(|| Failure::usage(format!("`{own}` cannot be the name of an app: give one with --name")))
        }
    }
}
