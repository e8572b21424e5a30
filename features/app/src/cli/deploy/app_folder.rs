//! The folder of an app: the file that describes it, its spec, and its build.

use super::compose::{self, Values};
use super::secrets::SecretValues;
use crate::decide::default_spec::{DefaultSpec, Settings};
use crate::decide::project::default_name;
use crate::decide::state_warnings::SpecSource;
use clap::Args;
use regrow_build::app::{Slug, procfile};
use regrow_client::bundle::{self, DEFAULT};
use regrow_client::exit::{Failure, say};
use regrow_compose::FILE_NAMES as COMPOSE_FILES;
use regrow_control::apply::{self, ResolveErrors, Resolved, SizeLimit};
use regrow_model::app::{Edition, Prefix, Rules};
use regrow_model::spec::{Group, Provider, Spec};
use regrow_model::{Domain, Name};
use regrow_spec::SourceFile;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The flags that say which app is built.
#[derive(Args, Default, PartialEq)]
pub(super) struct AppFlags {
    /// The app's folder. Default: this one
    #[arg(long, short = 'C', value_name = "DIR")]
    folder: Option<PathBuf>,
    /// The file in it that describes the app: a spec, Procfile, Dockerfile, or a Compose file with `compose` in its name
    #[arg(long, short, value_name = "FILE")]
    file: Option<String>,
    /// Without regrow.yaml, the app's name. Default: that of its folder
    #[arg(long, visible_alias = "app", value_name = "NAME")]
    name: Option<Name>,
    /// Deploy a copy with its own names, data and secrets, which all begin with NAME
    #[arg(long = "as", value_name = "NAME")]
    pub(super) copy: Option<Name>,
    /// The domain of a copy, or of an app without regrow.yaml; can be repeated. Default: the ones that it has
    #[arg(long, value_name = "DOMAIN")]
    pub(super) domain: Vec<Domain>,
    /// For a Compose file: whether its services run on any node, or all on one. A service that moves loses the data that is in none of its `volumes`. Default: as it is; a new app is spread if the cluster has a private network
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    pub(super) spread: Option<bool>,
    /// Do not install dependencies
    #[arg(long)]
    no_install: bool,
    /// Ship this folder with a bin/, such as a pinned Python, and use it instead of the nodes' interpreter
    #[arg(long, value_name = "DIR")]
    runtime: Option<PathBuf>,
}

pub(super) struct AppFolder<'a> {
    flags: &'a AppFlags,
    pub(super) path: PathBuf,
    file: AppFile,
    pub(super) app: Name,
    /// The name of its deploy: that of the app, or of the copy.
    pub(super) deploy: Name,
}

/// The file that describes an app.
enum AppFile {
    /// With its text.
    Spec(Box<Spec>, String),
    /// Each type of process with its line for the shell.
    Procfile(Vec<(String, String)>),
    Dockerfile,
    /// With its name.
    Compose(String),
}

impl<'a> AppFolder<'a> {
    /// `is_printed`: the spec is only printed, perhaps into the folder.
    pub(super) fn open(flags: &'a AppFlags, is_printed: bool) -> Result<AppFolder<'a>, Failure> {
        let named = flags.folder.as_deref().unwrap_or(Path::new("."));
        let path = named
            .canonicalize()
            .map_err(|error| Failure::usage(format!("cannot open {}: {error}", named.display())))?;
        let file = AppFile::read(
            &path,
            flags.file.as_deref().map_or_else(|| default_file(&path, is_printed), Ok)?,
            flags.copy.as_ref(),
        )?;
        if flags.spread.is_some() && !matches!(file, AppFile::Compose(_)) {
            return Err(Failure::usage("`--spread` is for Compose files; a spec has `placement`"));
        }
        let app = app_name(flags, &path, &file)?;
        let deploy = flags.prefixed(&app)?;
        Ok(AppFolder { flags, path, file, app, deploy })
    }

    /// A renamed app keeps the names of its records and groups.
    pub(super) fn use_id(&mut self, id: Name) -> Result<(), Failure> {
        self.app = Name::new(Prefix::new(&id, self.flags.copy.as_ref()).app()).map_err(Failure::usage)?;
        self.deploy = id;
        Ok(())
    }

    /// The `edition` of its regrow.yaml.
    pub(super) fn written_edition(&self) -> Option<Edition> {
        let AppFile::Spec(spec, _) = &self.file else { return None };
        spec.edition
    }

    pub(super) fn is_compose(&self) -> bool {
        matches!(self.file, AppFile::Compose(_))
    }

    pub(super) fn spec_source(&self) -> SpecSource {
        match self.file {
            AppFile::Spec(..) => SpecSource::Written,
            AppFile::Compose(_) => SpecSource::Compose,
            AppFile::Procfile(_) | AppFile::Dockerfile => SpecSource::Derived,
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

    /// The text of its spec, and the secrets that come with it. `values` is for a Compose file.
    pub(super) fn spec(
        &self,
        slug: &mut Slug<'_>,
        current: &Settings,
        values: Values<'_>,
        rules: Rules,
    ) -> Result<(String, SecretValues), Failure> {
        let default = DefaultSpec { app: &self.app, domains: &self.flags.domain, current };
        let text = match &self.file {
            AppFile::Spec(_, text) => text.clone(),
            AppFile::Procfile(processes) => default.of_procfile(processes).map_err(Failure::usage)?,
            AppFile::Dockerfile => {
                self.check_not_compose(current)?;
                let exposed = slug.add_image(&self.deploy, "")?;
                default.of_dockerfile(&exposed, slug.start_period.filter(|_| rules.start_checks))
            }
            AppFile::Compose(file) => {
                let translation = compose::translate(&self.path, file, &default, self.flags, values)?;
                let mut text = translation.spec;
                if rules.local_names && !translation.external.is_empty() {
                    text += &format!("external: {}\n", serde_json::json!(translation.external));
                }
                return Ok((text, translation.secrets));
            }
        };
        Ok((text, SecretValues::new()))
    }

    /// Adds the files, dependencies and images that the spec needs, and the spec. Returns it if it may not need all files.
    pub(super) fn build(&self, slug: &mut Slug<'_>, text: &str) -> Result<Option<Resolved>, Failure> {
        let resolved = match self.file {
            AppFile::Spec(..) | AppFile::Compose(_) => Some(self.resolve(text)?),
            AppFile::Procfile(_) => {
                slug.add_app(!self.flags.no_install, self.flags.runtime.as_deref(), &[]).map(|()| None)?
            }
            // Its spec has needed the image already.
            AppFile::Dockerfile => None,
        };
        if let Some(Resolved { spec, .. }) = &resolved {
            let has_processes = spec.groups.values().any(|group| group.provider == Provider::Process);
            slug.add_app(has_processes && !self.flags.no_install, self.flags.runtime.as_deref(), &spec.build)?;
            for source in BTreeSet::from_iter(spec.groups.values().filter_map(Group::image_folder)) {
                slug.add_image(&self.deploy, &source)?;
            }
        }
        slug.add_text(DEFAULT, text, false)?;
        Ok(resolved)
    }

    pub(super) fn resolve(&self, text: &str) -> Result<Resolved, Failure> {
        let name = self.flags.file.as_deref().unwrap_or(DEFAULT).to_owned();
        let refuse = |errors: ResolveErrors| Failure::usage(errors.render(&[(name.clone(), text.to_owned())], false));
        let files = [SourceFile { name: name.clone(), text: text.to_owned() }];
        let spec = match &self.file {
            AppFile::Spec(spec, _) => Spec::clone(spec),
            AppFile::Procfile(_) | AppFile::Dockerfile | AppFile::Compose(_) => {
                regrow_spec::load(&files).map_err(|errors| refuse(errors.into()))?
            }
        };
        let sources = bundle::template_sources(&spec, &self.path)?;
        apply::with_sources("/", spec, &sources, SizeLimit::FULL).map_err(refuse)
    }

    /// A forgotten `--file` must not replace all services of a Compose file by one.
    fn check_not_compose(&self, current: &Settings) -> Result<(), Failure> {
        let Some(file) = compose_file(&self.path).filter(|_| self.flags.file.is_none()) else { return Ok(()) };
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

impl AppFlags {
    /// A name of the app as its copy has it.
    pub(super) fn prefixed(&self, name: &Name) -> Result<Name, Failure> {
        let prefix = self.copy.as_ref().map(|copy| format!("{copy}-")).unwrap_or_default();
        Name::shortened(&format!("{prefix}{name}")).map_err(Failure::usage)
    }
}

impl AppFile {
    fn read(folder: &Path, name: &str, copy: Option<&Name>) -> Result<AppFile, Failure> {
        Ok(match name {
            _ if name.contains('/') => {
                return Err(Failure::usage("--file names a file in the app's folder; name that with --folder"));
            }
            "Procfile" => AppFile::Procfile(
                procfile::read(folder)?.iter().map(|process| (process.name.clone(), process.shell_line())).collect(),
            ),
            "Dockerfile" => AppFile::Dockerfile,
            _ if name.contains("compose") => AppFile::Compose(name.to_owned()),
            _ => {
                let (spec, text) = bundle::read_app(&folder.join(name), copy.map(Name::as_str))?;
                AppFile::Spec(Box::new(spec), text)
            }
        })
    }
}

/// The app that the files in a folder describe.
pub(crate) struct FolderApp {
    pub(crate) name: Name,
    /// Its folder, if it is only named after that.
    pub(crate) named_after: Option<PathBuf>,
}

/// The app whose folder is the working directory.
///
/// Errors: the folder's spec cannot be read.
pub(crate) fn app_here() -> Result<Option<FolderApp>, Failure> {
    let Ok(folder) = std::env::current_dir() else { return Ok(None) };
    match default_file(&folder, true) {
        Ok(DEFAULT) => {
            let (spec, _) = bundle::read_app(Path::new(DEFAULT), None)?;
            Ok(spec.app.map(|name| FolderApp { name, named_after: None }))
        }
        Ok(_) => Ok(Name::new(&default_name(&folder)).ok().map(|name| FolderApp { name, named_after: Some(folder) })),
        Err(_) => Ok(None),
    }
}

fn default_file(folder: &Path, is_printed: bool) -> Result<&'static str, Failure> {
    let has = |file: &&str| folder.join(file).symlink_metadata().is_ok();
    // `--print >regrow.yaml` creates the file before this command runs.
    let is_output = is_printed && folder.join(DEFAULT).metadata().is_ok_and(|file| file.len() == 0);
    if has(&DEFAULT) && !is_output {
        Ok(DEFAULT)
    } else if has(&"regrow.yml") {
        Err(Failure::usage(format!("rename regrow.yml to {DEFAULT}")))
    } else if has(&"Procfile") && has(&"Dockerfile") && !is_printed {
        Err(Failure::usage(
            "there is a Procfile and a Dockerfile, so it is not clear whether the app runs in containers\n  \
             add `--file Procfile` or `--file Dockerfile`",
        ))
    } else {
        let by_script = || procfile::has_default(folder).then_some("Procfile");
        ["Procfile", "Dockerfile"].into_iter().find(has).or(compose_file(folder)).or_else(by_script).ok_or_else(|| {
            Failure::usage(format!(
                "there is no {DEFAULT}, Procfile, Dockerfile or compose.yaml in {}\n  \
                 write a Procfile with a line like `web: node server.js`, or see `regrow deploy --help`",
                folder.display()
            ))
        })
    }
}

fn compose_file(folder: &Path) -> Option<&'static str> {
    COMPOSE_FILES.into_iter().find(|file| folder.join(file).exists())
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
            Failure::usage(format!(
                "{DEFAULT} is the spec of a cluster\n  run `regrow apply`, or change its `cluster:` to `app:`"
            ))
        }),
        AppFile::Procfile(_) | AppFile::Dockerfile | AppFile::Compose(_) => {
            let own = default_name(folder);
            let name = flags.name.clone().or(Name::new(&own).ok());
            name.ok_or_else(|| Failure::usage(format!("`{own}` cannot be the name of an app: give one with --name")))
        }
    }
}
