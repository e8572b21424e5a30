use super::{AppFlags, CacheFolder, described};
use crate::package::{self, Format};
use clap::Args;
use regrow_client::exit::{Failure, print, print_json};
use std::path::PathBuf;

/// Pack an app with a Procfile as .deb and .rpm
///
/// Installs the dependencies of Python, Node, Ruby, Go and Rust apps in a copy of
/// the folder. The package has /opt/APP, the command /usr/bin/APP, the settings in
/// /etc/default/APP, and a systemd unit for each type of process. The same source
/// gives the same bytes.
///
/// Examples:
///   regrow package web --version 1.4.2
///   regrow package . --name shop --format deb --depends libpq5 --out dist
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Package {
    /// The app's folder
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Its version. Default: that of its package.json, else 0.0.0
    #[arg(long)]
    version: Option<String>,
    /// The formats, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "deb,rpm", value_parser = format)]
    format: Vec<Format>,
    /// The folder for the packages
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    /// Another package that it needs; can be repeated
    #[arg(long, value_name = "PACKAGE")]
    depends: Vec<String>,
    /// Its maintainer
    #[arg(long, value_name = "TEXT", default_value = "Unknown <root@localhost>")]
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
        let app = self.app.read(&self.folder)?;
        let package = package::Package::new(app, self.version.as_deref(), &self.maintainer, &self.depends)?;
        self.format.sort();
        self.format.dedup();
        let files =
            if self.dry_run { Vec::new() } else { package.build(&self.cache.scratch()?, &self.format, &self.out)? };
        let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
        match (self.json, self.dry_run) {
            (true, _) => print_json(&serde_json::json!({"package": package, "files": files})),
            (false, true) => print(&format!("version {} of {}", package.version, described(&package.app))),
            (false, false) => print(&(files.join("\n") + "\n")),
        }
    }
}

fn format(text: &str) -> Result<Format, &'static str> {
    match text {
        "deb" => Ok(Format::Deb),
        "rpm" => Ok(Format::Rpm),
        _ => Err("the formats are deb and rpm"),
    }
}
