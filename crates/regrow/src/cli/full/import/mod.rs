mod compose;

use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::target::Target;
use std::path::Path;

/// Translate a Compose file or confd's files into a spec
#[derive(Args)]
pub(crate) struct Import {
    #[command(subcommand)]
    format: Format,
}

#[derive(Subcommand)]
enum Format {
    Compose(compose::Compose),
    Confd(regrow_confd::cli::import::Confd),
}

impl Import {
    pub(super) async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.format {
            Format::Compose(compose) => compose.run(target).await,
            Format::Confd(confd) => confd.run(),
        }
    }
}

/// A pipe has no folder, so the working directory stands in for it.
fn folder_of(file: &Path) -> &Path {
    let is_pipe = ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|prefix| file.starts_with(prefix));
    file.parent().filter(|_| !is_pipe).unwrap_or(Path::new(""))
}
