//! The hidden commands by which an agent reads a commit, and builds an image.

use super::app_flags::AppFlags;
use super::app_folder::{AppFolder, images_of};
use super::compose::Values;
use super::hashes::KnownHashes;
use super::place;
use super::ship::Shipment;
use crate::client::blobs::Blobs;
use crate::decide::default_spec::Settings;
use crate::wire::builds::{ImageOrder, PackedImage};
use clap::Args;
use regrow_build::app::{ImageOptions, Slug};
use regrow_build::cache::CacheFolder;
use regrow_client::exit::{Failure, print};
use regrow_model::spec::BuildPlace;
use regrow_model::{Digest, Name};
use std::path::PathBuf;

/// Turn a folder into the files that a node keeps, and print the id of its tree
#[derive(Args)]
pub(super) struct Pack {
    /// The deploy that it is for
    deploy: Name,
    /// The folder of that deploy's files
    blobs: PathBuf,
    #[command(flatten)]
    app: AppFlags,
    /// The settings of the running app, as JSON
    #[arg(long)]
    settings: String,
    /// Run nothing of the app: it is a preview that may not leave its sandbox
    #[arg(long)]
    confined: bool,
}

/// Build the image that standard input describes, and print its files
#[derive(Args)]
pub(super) struct PackImage {
    /// The deploy that it is for
    deploy: Name,
    /// The folder of that deploy's files
    blobs: PathBuf,
    /// The folder with its Dockerfile and its context
    folder: PathBuf,
}

impl Pack {
    pub(super) fn run(self) -> Result<(), Failure> {
        let current: Settings = serde_json::from_str(&self.settings).map_err(Failure::usage)?;
        let mut folder = AppFolder::open(&self.app, false)?;
        folder.deploy = self.deploy;
        if self.confined || place::of_processes(&folder, &current, false)? == BuildPlace::Server {
            folder.build_on_server(&current);
        }
        let scratch = CacheFolder::of_environment().scratch()?;
        let mut slug = folder.slug(&scratch);
        let add_image = |slug: &mut Slug<'_>, source| {
            if self.confined {
                return Err(Failure::usage(
                    "Docker builds outside the sandbox, so this preview needs the privilege `root`: add `allow: [root]` to `previews`",
                ));
            }
            Ok(slug.add_image(&folder.deploy, &source, &ImageOptions::default())?)
        };
        if let Some(source) = folder.own_image(&current)? {
            add_image(&mut slug, source)?;
        }
        // A commit sets no secrets. If its spec names one that the cluster lacks, its verdict says so.
        let spec = folder.spec(&slug, &current, if self.confined { Values::Confined } else { Values::Stored })?;
        let resolved = folder.add_files(&mut slug, &spec.text)?;
        for source in images_of(resolved.as_ref()) {
            add_image(&mut slug, source)?;
        }
        print(&format!("{}\n", store(slug, &Blobs { folder: self.blobs })?))
    }
}

impl PackImage {
    pub(super) fn run(self) -> Result<(), Failure> {
        let ImageOrder { source, options, empty_folders, .. } =
            serde_json::from_reader(std::io::stdin()).map_err(Failure::usage)?;
        let scratch = CacheFolder::of_environment().scratch()?;
        let mut slug = Slug::new(&scratch, &self.folder);
        slug.create_empty_folders(&empty_folders)?;
        slug.add_image_from(&self.folder, &self.deploy, &source, &options)?;
        let facts = slug.images[&source.key()].clone();
        let blobs = Blobs { folder: self.blobs };
        let entries = blobs.tree(store(slug, &blobs)?).map_err(Failure::failed)?.entries;
        print(&serde_json::json!(PackedImage { entries, facts }).to_string())
    }
}

fn store(slug: Slug<'_>, blobs: &Blobs) -> Result<Digest, Failure> {
    let stored = Shipment::of(slug.files, None, &KnownHashes::default())?.store(blobs);
    stored.map_err(|error| Failure::failed(format!("cannot keep the files: {error}")))
}
