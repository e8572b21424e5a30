use super::{CacheFolder, SpecFile};
use clap::Args;
use regrow_client::exit::{Failure, print};
use std::ffi::OsString;

/// Run the version of a tool that the spec pins
///
/// The tool is fetched once, checked against its checksum, and run in the current
/// folder. Everything after its name goes to the tool, and the exit code is the
/// tool's. No agent is needed.
///
/// Examples:
///   regrow run terraform plan -out plan.bin
///   regrow package web --runtime "$(regrow run --where node)"
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Run {
    #[command(flatten)]
    spec: SpecFile,
    #[command(flatten)]
    cache: CacheFolder,
    /// Print the folder with the tool's files instead of running it
    #[arg(long = "where")]
    locate: bool,
    /// An entry of the spec's `tools`, and its arguments
    #[arg(value_name = "TOOL", required = true, trailing_var_arg = true)]
    words: Vec<OsString>,
}

impl Run {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let (installed, root) = self.spec.tool(&self.cache, &self.words[0].to_string_lossy())?;
        if self.locate {
            return print(&format!("{}\n", installed.folder.display()));
        }
        Err(installed.exec(&root, &self.words[1..]).into())
    }
}
