//! `regrow deploy pack`, by which the leader builds a commit.

use super::app_folder::{AppFlags, AppFolder};
use super::compose::Values;
use super::ship::Shipment;
use crate::client::blobs::Blobs;
use crate::decide::default_spec::Settings;
use clap::Args;
use regrow_build::app::Slug;
use regrow_build::cache::CacheFolder;
use regrow_client::exit::{Failure, print};
use regrow_model::Name;
use regrow_model::app::Edition;
use std::path::PathBuf;

/// Build a folder into the files that a node keeps, and print the id of its tree
#[derive(Args)]
pub(super) struct Pack {
    /// The deploy that it is for
    deploy: Name,
    /// The folder of that deploy's files
    blobs: PathBuf,
    #[command(flatten)]
    app: AppFlags,
    /// The node for the containers of a Compose file
    #[arg(long)]
    node: Option<Name>,
    /// The app's edition
    #[arg(long)]
    edition: Edition,
}

impl Pack {
    pub(super) fn run(self) -> Result<(), Failure> {
        let mut folder = AppFolder::open(&self.app, false)?;
        folder.deploy = self.deploy;
        let scratch = CacheFolder::of_environment().scratch()?;
        let mut slug = Slug::new(&scratch, &folder.path);
        // A commit sets no secrets. If its spec names one that the cluster lacks, its verdict says so.
        let (text, _) = folder.spec(
            &mut slug,
            &Settings { node: self.node, ..Settings::default() },
            Values::Stored,
            self.edition.rules(),
        )?;
        folder.build(&mut slug, &text)?;
        let stored = Shipment::of(slug.files, None)?.store(&Blobs { folder: self.blobs });
        print(&format!("{}\n", stored.map_err(|error| Failure::failed(format!("cannot keep the files: {error}")))?))
    }
}
