use clap::Args;
use regrow_client::exit::Failure;
use std::path::PathBuf;

/// Write the man pages, one for each command, into a folder
#[derive(Args)]
pub(super) struct Man {
    /// An existing folder
    folder: PathBuf,
}

impl Man {
    pub(super) fn run(self, command: clap::Command) -> Result<(), Failure> {
        clap_mangen::generate_to(command, &self.folder)
            .map_err(|error| Failure::failed(format!("cannot write man pages to {}: {error}", self.folder.display())))
    }
}
