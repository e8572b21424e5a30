//! `regrow deploy` in the folder of an app.

use super::ship::Shipment;
use super::{diff, follow};
use crate::api::{App, NewRelease, Queued};
use crate::decide::default_spec::{DefaultSpec, Settings};
use clap::Args;
use regrow_client::bundle::{self, DEFAULT};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::plan::differences;
use regrow_control::apply::Resolved;
use regrow_delivery::app::{Slug, procfile};
use regrow_delivery::cli::CacheFolder;
use regrow_model::spec::{Group, Provider};
use regrow_model::{Domain, Name};
use std::path::{Path, PathBuf};
use std::process::Command;

#[derive(Args)]
pub(super) struct Folder {
    /// The app's folder. Default: this one
    #[arg(long, short = 'C', value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Without regrow.yaml, the app's name. Default: that of its folder
    #[arg(long, value_name = "NAME")]
    name: Option<Name>,
    /// Without regrow.yaml, the app's domain; can be repeated. Default: the ones that it has
    #[arg(long, value_name = "DOMAIN")]
    domain: Vec<Domain>,
    /// The release's description in `regrow deploy ls`. Default: the subject of the last commit
    #[arg(long, short, value_name = "TEXT")]
    message: Option<String>,
    /// Do not install dependencies
    #[arg(long)]
    no_install: bool,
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
        let Folder { folder, name, domain, message, no_install, print, dry_run, json } = self;
        [folder.is_some(), name.is_some(), !domain.is_empty(), message.is_some(), *no_install, *print, *dry_run, *json]
            .contains(&true)
    }

    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let named = self.folder.as_deref().unwrap_or(Path::new("."));
        let folder = named
            .canonicalize()
            .map_err(|error| Failure::usage(format!("cannot open {}: {error}", named.display())))?;
        let definition = self.definition(&folder)?;
        let app = self.app_name(&folder, &definition)?;
        // Before the build, so that a wrong cluster or a missing right shows at once.
        let current = match client.get::<App>(&format!("/api/apps/{app}")).await {
            Err(failure) if self.print && failure.code == Code::Unreachable => Settings::default(),
            running => running?.settings,
        };
        let scratch = CacheFolder::of_environment().scratch()?;
        let (mut slug, default) =
            (Slug::new(&scratch, &folder), DefaultSpec { app: &app, domains: &self.domain, current: &current });
        let text = match &definition {
            AppFile::Spec(_, text) => text.clone(),
            AppFile::Procfile(processes) => default.of_procfile(processes).map_err(Failure::usage)?,
            AppFile::Dockerfile => default.of_dockerfile(&slug.add_image(&app)?),
        };
        if self.print {
            return print(&text);
        }
        self.build(&mut slug, &app, &definition)?;
        slug.add_text(DEFAULT, &text, false)?;
        let spec = if let AppFile::Spec(spec, _) = &definition { Some(&**spec) } else { None };
        let tree = Shipment::of(slug.files, spec)?.send(client, &app).await?;
        drop(scratch);

        let author = git(&folder, &["config", "user.name"])
            .or(std::env::var("USER").ok())
            .unwrap_or_else(|| "unknown".to_owned());
        let subject = self.message.or_else(|| git(&folder, &["log", "-1", "--format=%h %s"]));
        let release = NewRelease { tree, author, subject: subject.unwrap_or_else(|| "from a folder".to_owned()) };
        if self.dry_run {
            return diff::show(
                &client.post(&format!("/api/apps/{app}/plan"), &release).await?,
                "this release",
                self.json,
            );
        }
        let queued: Queued = client.post(&format!("/api/apps/{app}/releases"), &release).await?;
        say(format!("Release {} of {app}\n{}", queued.commit, differences(&queued.differences)).trim_end());
        follow::run(client, &app, &queued, self.json).await
    }

    fn definition(&self, folder: &Path) -> Result<AppFile, Failure> {
        let has = |file: &str| folder.join(file).symlink_metadata().is_ok();
        // `--print >regrow.yaml` creates the file before this command runs.
        let is_output = self.print && folder.join(DEFAULT).metadata().is_ok_and(|file| file.len() == 0);
        if has(DEFAULT) && !is_output {
            let mut bundle = bundle::read(&folder.join(DEFAULT))?;
            let resolved = bundle.resolve().map_err(|errors| Failure::usage(errors.render(&bundle.files, false)))?;
            Ok(AppFile::Spec(resolved.into(), bundle.files.remove(0).1))
        } else if has("regrow.yml") {
            Err(Failure::usage(format!("rename regrow.yml to {DEFAULT}")))
        } else if has("Procfile") && has("Dockerfile") && !self.print {
            Err(Failure::usage(
                "there is a Procfile and a Dockerfile, so a spec must say whether the app runs in containers\n  \
                 run `regrow deploy --print >regrow.yaml`; for containers, add `provider: docker`, `image: .` and a `port`",
            ))
        } else if has("Procfile") {
            Ok(AppFile::Procfile(procfile::read(folder)?.iter().map(|it| (it.name.clone(), it.shell_line())).collect()))
        } else if has("Dockerfile") {
            Ok(AppFile::Dockerfile)
        } else {
            let help =
                match ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"].into_iter().any(has)
                {
                    true => "run `regrow import compose --output regrow.yaml`, and change its `cluster:` to `app:`",
                    false => "write a Procfile with a line like `web: node server.js`, or see `regrow deploy --help`",
                };
            Err(Failure::usage(format!(
                "there is no {DEFAULT}, Procfile or Dockerfile in {}\n  {help}",
                folder.display()
            )))
        }
    }

    fn app_name(&self, folder: &Path, definition: &AppFile) -> Result<Name, Failure> {
        match definition {
            AppFile::Spec(..) if self.name.is_some() || !self.domain.is_empty() => Err(Failure::usage(format!(
                "this app has a {DEFAULT}: write `app` and `domain` there, instead of --name and --domain"
            ))),
            AppFile::Spec(resolved, _) => resolved.spec.app.clone().ok_or_else(|| {
                Failure::usage(format!(
                    "{DEFAULT} is the spec of a cluster\n  run `regrow apply`, or change its `cluster:` to `app:`"
                ))
            }),
            AppFile::Procfile(_) | AppFile::Dockerfile => {
                let own = default_name(folder);
                let name = self.name.clone().or(Name::new(&own).ok());
                name.ok_or_else(|| {
                    Failure::usage(format!("`{own}` cannot be the name of an app: give one with --name"))
                })
            }
        }
    }

    fn build(&self, slug: &mut Slug<'_>, app: &Name, definition: &AppFile) -> Result<(), Failure> {
        match definition {
            AppFile::Spec(resolved, _) => {
                let spec = &resolved.spec;
                let has_processes = spec.groups.values().any(|group| group.provider == Provider::Process);
                slug.add_app(has_processes && !self.no_install, &spec.build)?;
                if spec.groups.values().any(Group::has_own_image) {
                    slug.add_image(app)?;
                }
            }
            AppFile::Procfile(_) => slug.add_app(!self.no_install, &[])?,
            // Its spec has needed the image already.
            AppFile::Dockerfile => {}
        }
        Ok(())
    }
}

/// The file that describes an app.
enum AppFile {
    /// With its text.
    Spec(Box<Resolved>, String),
    /// Each type of process with its line for the shell.
    Procfile(Vec<(String, String)>),
    Dockerfile,
}

/// The app whose folder is the working directory.
pub(super) fn app_here() -> Option<Name> {
    let folder = std::env::current_dir().ok()?;
    let has_app = [DEFAULT, "Procfile", "Dockerfile"].iter().any(|file| folder.join(file).exists());
    match bundle::read(&folder.join(DEFAULT)) {
        Ok(bundle) => bundle.resolve().ok()?.spec.app,
        Err(_) => Name::new(&default_name(&folder)).ok().filter(|_| has_app),
    }
}

fn default_name(folder: &Path) -> String {
    folder.file_name().unwrap_or_default().to_string_lossy().to_lowercase().replace([' ', '_', '.'], "-")
}

fn git(folder: &Path, words: &[&str]) -> Option<String> {
    let output = Command::new("git").args(words).current_dir(folder).output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
