use super::{AppFlags, CacheFolder, described};
use crate::image::{self, Destination};
use clap::Args;
use regrow_client::exit::{Failure, print, print_json};
use std::path::PathBuf;

/// Build a container image of an app
///
/// With --base, an app with a Procfile and its dependencies become one layer on that
/// image. No container runs, and with files for --base and --out no Docker is needed.
/// The base must have /bin/sh and the app's interpreter. The app listens on port 8080.
///
/// Without --base, `docker build` builds the folder's Dockerfile.
///
/// Examples:
///   regrow image build web --base python:3.13-slim --tag shop-web:1.4
///   regrow image build web --base python.tar --tag shop-web:1.4 --out web.tar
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
}

impl BuildImage {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let (destination, folder) = (Destination::new(&self.tag, self.out.as_deref())?, self.folder.display());
        let AppFlags { name, exclude, runtime, no_install } = &self.app;
        let has_app_flags = name.is_some() || !exclude.is_empty() || runtime.is_some() || *no_install;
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
}
