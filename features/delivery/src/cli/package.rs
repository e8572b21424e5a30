use super::{AppFlags, CacheFolder, described};
use clap::Args;
use regrow_build::Scratch;
use regrow_build::package::{self, Format, Repository};
use regrow_client::exit::{Failure, print, print_json};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

/// Pack an app with a Procfile as .deb and .rpm
///
/// Installs the dependencies of Python, Node, Ruby, Go and Rust apps in a copy of
/// the folder. The package has /opt/APP, the command /usr/bin/APP, the settings in
/// /etc/default/APP, and a systemd unit for each type of process. The same source
/// gives the same bytes. The process `web` is tried before anything is written.
///
/// Examples:
///   regrow package web --version 1.4.2
///   regrow package . --name shop --format deb --depends libpq5 --out dist
///   regrow package web --version 1.4.3 --check /healthz --publish /srv/apt
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Package {
    /// The app's folder. With --publish it can be a finished .deb
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Its version. Default: that of its package.json, else 0.0.0
    #[arg(long)]
    version: Option<String>,
    /// The formats, separated by commas. Default: deb,rpm; with --publish deb
    #[arg(long, value_delimiter = ',', value_parser = format)]
    format: Vec<Format>,
    /// The folder for the packages. Default: this one, or only the repository
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Add the .deb to the signed APT repository in this folder, which is created if necessary
    #[arg(long, value_name = "DIR")]
    publish: Option<PathBuf>,
    /// So many of the package's highest versions stay in the repository
    #[arg(long, value_name = "COUNT", default_value = "5", requires = "publish")]
    keep: NonZeroUsize,
    /// The repository's secret OpenPGP key. Default: ~/.config/regrow/apt.key, which a new repository creates
    #[arg(long, value_name = "FILE", requires = "publish")]
    sign_key: Option<PathBuf>,
    /// The user that runs the app, who may exist already. Default: a new one with the app's name
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Another package that it needs; can be repeated
    #[arg(long, value_name = "PACKAGE")]
    depends: Vec<String>,
    /// Its maintainer
    #[arg(long, value_name = "TEXT", default_value = "Unknown <unknown@packages.invalid>")]
    maintainer: String,
    #[command(flatten)]
    app: AppFlags,
    #[command(flatten)]
    cache: CacheFolder,
    /// Show what was found, and build nothing
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

impl Package {
    /// Runs the command.
    pub fn run(mut self) -> Result<(), Failure> {
        if self.publish.is_some() && self.folder.is_file() {
            return self.publish_file();
        }
        let app = std::mem::take(&mut self.app).read(&self.folder)?;
        let mut package = package::Package::new(app, self.version.as_deref(), &self.maintainer, &self.depends)?;
        self.user.iter().try_for_each(|user| package.set_user(user))?;
        if self.format.is_empty() {
            self.format = if self.publish.is_some() { vec![Format::Deb] } else { vec![Format::Deb, Format::Rpm] };
        }
        if self.publish.is_some() && !self.format.contains(&Format::Deb) {
            return Err(Failure::usage("an APT repository takes only the format deb"));
        }
        self.format.sort();
        self.format.dedup();
        let files = if self.dry_run { Vec::new() } else { self.build(&package)? };
        let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
        match (self.json, self.dry_run) {
            (true, _) => print_json(&serde_json::json!({"package": package, "files": files})),
            (false, true) => print(&format!("version {} of {}", package.version, described(&package.app))),
            (false, false) => print(&(files.join("\n") + "\n")),
        }
    }

    fn build(&self, package: &package::Package) -> Result<Vec<PathBuf>, Failure> {
        let scratch = self.cache.scratch()?;
        let is_only_published = self.publish.is_some() && self.out.is_none() && self.format == [Format::Deb];
        let out =
            if is_only_published { scratch.folder("out")? } else { self.out.clone().unwrap_or_else(|| ".".into()) };
        let files = package.build(&scratch, &self.format, &out)?;
        let published = self.publish(&scratch, &files[0])?;
        Ok(files.into_iter().filter(|_| !is_only_published).chain(published).collect())
    }

    fn publish_file(&self) -> Result<(), Failure> {
        if self.dry_run
            || self.version.is_some()
            || self.user.is_some()
            || !self.depends.is_empty()
            || self.app != AppFlags::default()
        {
            return Err(Failure::usage("a finished package takes only --publish, --keep, --sign-key and --json"));
        }
        let file = self.publish(&self.cache.scratch()?, &self.folder)?.unwrap_or_default().display().to_string();
        if self.json { print_json(&serde_json::json!({"files": [file]})) } else { print(&(file + "\n")) }
    }

    fn publish(&self, scratch: &Scratch, deb: &Path) -> Result<Option<PathBuf>, Failure> {
        let Some(folder) = &self.publish else { return Ok(None) };
        let key = self.sign_key.clone().or_else(|| Some(std::env::home_dir()?.join(".config/regrow/apt.key")));
        let key =
            key.ok_or_else(|| Failure::usage("there is no folder for the key: set HOME, or name one with --sign-key"))?;
        Ok(Some(Repository::open(scratch, folder, &key)?.publish(deb, self.keep.get())?))
    }
}

fn format(text: &str) -> Result<Format, &'static str> {
    match text {
        "deb" => Ok(Format::Deb),
        "rpm" => Ok(Format::Rpm),
        _ => Err("the formats are deb and rpm"),
    }
}
