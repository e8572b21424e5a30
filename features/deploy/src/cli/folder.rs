//! `regrow deploy` in the folder of an app.

use super::app_folder::{AppFlags, AppFolder};
use super::secrets::{self, EnvFile, SecretValues};
use super::ship::Shipment;
use super::{diff, follow};
use crate::api::{App, Diff, NewRelease, Queued};
use crate::decide::default_spec::Settings;
use clap::Args;
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_client::plan::differences;
use regrow_control::features::deploy::UploadSettings;
use regrow_delivery::app::Slug;
use regrow_delivery::cli::CacheFolder;
use regrow_model::Name;
use std::path::{Path, PathBuf};
use std::process::Command;

#[derive(Args, Default, PartialEq)]
pub(super) struct Folder {
    #[command(flatten)]
    app: AppFlags,
    /// Give the app the variables of this file, as secrets. Later releases keep them. For a Compose file, it replaces .env
    #[arg(long, value_name = "FILE")]
    env_file: Option<PathBuf>,
    /// The release's description in `regrow deploy ls`. Default: the subject of the last commit
    #[arg(long, short, value_name = "TEXT")]
    message: Option<String>,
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
        let folder = AppFolder::open(&self.app, self.print)?;
        let app = &folder.deploy;
        // Before the build, so that a wrong cluster or a missing right shows at once.
        let current = match client.get::<App>(&format!("/api/apps/{app}")).await {
            Err(failure) if self.print && failure.code == Code::Unreachable => Settings::default(),
            running => running?.settings,
        };
        let scratch = CacheFolder::of_environment().scratch()?;
        let mut slug = Slug::new(&scratch, &folder.path);
        let env_file = self.read_env_file(&folder, &slug, &current)?;
        let (text, mut secrets) = folder.spec(&mut slug, &current, self.env_file.as_deref())?;
        if self.print {
            return print(&text);
        }
        let spec = folder.build(&mut slug, &text)?;
        let tree = Shipment::of(slug.files, spec.as_ref())?.send(client, app).await?;
        drop(scratch);

        let environment = env_file.map(|file| {
            secrets.extend(file.secrets);
            file.variables
        });
        let env_file = self.env_file.as_ref().filter(|_| folder.is_compose()).map(|path| path.display().to_string());
        let domain = self.app.copy.as_ref().map(|_| self.app.domain.clone()).unwrap_or_default();
        let author = git(&folder.path, &["config", "user.name"]).or(std::env::var("USER").ok());
        let subject = self.message.clone().or_else(|| git(&folder.path, &["log", "-1", "--format=%h %s"]));
        let release = NewRelease {
            tree,
            author: author.unwrap_or_else(|| "unknown".to_owned()),
            subject: subject.unwrap_or_else(|| "from a folder".to_owned()),
            settings: UploadSettings { copy: self.app.copy.clone(), domain, environment, env_file },
            new_secrets: secrets.keys().cloned().collect(),
        };
        self.release(client, app, &release, &secrets).await
    }

    /// A Compose file reads its variables itself.
    fn read_env_file(
        &self,
        folder: &AppFolder<'_>,
        slug: &Slug<'_>,
        current: &Settings,
    ) -> Result<Option<EnvFile>, Failure> {
        match &self.env_file {
            _ if self.print => Ok(None),
            None => self.check_without_env_file(folder, current).map(|()| None),
            Some(path) => {
                secrets::check_not_shipped(path, &folder.path, &slug.source_paths()?)?;
                (!folder.is_compose()).then(|| EnvFile::read(path, &folder.deploy)).transpose()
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
        say(format!("Release {} of {app}\n{}", queued.commit, differences(&queued.differences)).trim_end());
        follow::run(client, app, &queued, self.json).await.map_err(|mut failure| {
            if has_changed_secrets {
                failure.message += "\n  the secrets keep their new values; to undo that, deploy with the earlier ones";
            }
            failure
        })
    }
}

fn git(folder: &Path, words: &[&str]) -> Option<String> {
    let output = Command::new("git").args(words).current_dir(folder).output().ok().filter(|it| it.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
