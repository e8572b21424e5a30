use super::{AppFlags, CacheFolder, described};
use clap::Args;
use regrow_build::app::procfile;
use regrow_build::image::{self, Destination, PlainFolder};
use regrow_client::exit::{Failure, print, print_json, say};
use std::path::PathBuf;

/// Build a container image of an app or a folder
///
/// With --base, an app with a Procfile and its dependencies become one layer on that
/// image. No container runs, and with files for --base and --out no Docker is needed.
/// The base must have /bin/sh and the app's interpreter. The app listens on port 8080.
///
/// With --at, a command, or no Procfile, the folder's files become that layer as they are.
///
/// Without --base, `docker build` builds the folder's Dockerfile.
///
/// Examples:
///   regrow image build web --base python:3.13-slim --tag shop-web:1.4
///   regrow image build web --base python.tar --tag shop-web:1.4 --out web.tar
///   regrow image build site --base nginx:1.27 --at /usr/share/nginx/html --tag site:3
///   regrow image build dist --base scratch --tag tool:1 -- /tool --serve
///   regrow image build proxy --tag shop-proxy:2
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct BuildImage {
    /// The app's folder
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// The image's name, such as shop-web:1.4
    #[arg(long, short, value_name = "NAME")]
    tag: String,
    /// The base: an archive of `docker save`, an OCI layout, or the name of an image for Docker
    #[arg(long, value_name = "IMAGE")]
    base: Option<String>,
    /// Write an archive for `docker load`, which is also an OCI layout. Default: load the image into Docker
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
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
    /// Where the image has the folder's files. Default: /
    #[arg(long, value_name = "PATH", requires = "base", value_parser = place)]
    at: Option<PathBuf>,
    /// The command of a folder's image. Default: that of the base
    #[arg(last = true, requires = "base")]
    command: Vec<String>,
}

impl BuildImage {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let (destination, folder) = (Destination::new(&self.tag, self.out.as_deref())?, self.folder.display());
        let is_app = self.folder.join("Procfile").exists()
            || procfile::has_default(&self.folder)
            || procfile::lookalike(&self.folder).is_some();
        if let Some(base) = self.base.as_ref().filter(|_| !is_app || self.at.is_some() || !self.command.is_empty()) {
            return self.of_folder(base, &destination);
        }
        let has_app_flags = self.app != AppFlags::default();
        let app = match &self.base {
            Some(base) => Some((self.app.read(&self.folder)?, base)),
            None if has_app_flags => return Err(Failure::usage("a Dockerfile takes no options of an app: add --base")),
            None if self.folder.join("Dockerfile").is_file() => None,
            None => {
                return Err(Failure::usage(format!(
                    "there is no Dockerfile in {folder}: name a base image with --base"
                )));
            }
        };
        let id = match &app {
            _ if self.dry_run => None,
            Some((app, base)) => Some(image::of_app(&self.cache.scratch()?, app, base, &destination)?),
            None => Some(image::of_dockerfile(&self.cache.scratch()?, &self.folder, &destination)?),
        };
        let tag = destination.tag();
        match (id, app) {
            (id, app) if self.json => print_json(&serde_json::json!({"tag": tag, "id": id, "app": app.map(|it| it.0)})),
            (Some(id), _) => print(&format!("{tag} {id}\n")),
            (None, Some((app, base))) => print(&format!("{tag} on {base}: {}", described(&app))),
            (None, None) => print(&format!("{tag} from the Dockerfile in {folder}\n")),
        }
    }

    fn of_folder(&self, base: &str, destination: &Destination<'_>) -> Result<(), Failure> {
        let (exclude, at, tag) = (&self.app.exclude, &self.at.clone().unwrap_or_default(), destination.tag());
        if self.app != (AppFlags { exclude: exclude.clone(), ..AppFlags::default() }) {
            return Err(Failure::usage(
                "of the options of an app, a plain folder takes only --exclude; an app needs a Procfile",
            ));
        }
        let folder = PlainFolder { path: &self.folder, at, exclude, command: &self.command };
        say(format!("The files of {} go to /{} as they are.", self.folder.display(), at.display()));
        let id = if self.dry_run {
            None
        } else {
            Some(image::of_folder(&self.cache.scratch()?, &folder, base, destination)?)
        };
        match id {
            id if self.json => print_json(&serde_json::json!({"tag": tag, "id": id, "app": null})),
            Some(id) => print(&format!("{tag} {id}\n")),
            None => print(&format!("{tag} on {base}\n")),
        }
    }
}

fn place(text: &str) -> Result<PathBuf, &'static str> {
    text.strip_prefix('/').and_then(regrow_model::spec::inner_path).ok_or("write an absolute path without `..`")
}
