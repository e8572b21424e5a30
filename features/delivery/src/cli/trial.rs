use clap::Args;
use regrow_build::app::probe::probe;
use regrow_client::exit::{Failure, print_json};
use std::ffi::OsString;
use std::process::Command;
use std::time::Duration;

/// Start an app and ask it for a page; `regrow package` runs this in a sandbox
#[derive(Args)]
pub struct Trial {
    /// The path of the page
    path: String,
    /// How long the app may take
    seconds: u16,
    /// The app's command
    #[arg(required = true, last = true)]
    words: Vec<OsString>,
}

impl Trial {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let within = Duration::from_secs(self.seconds.into());
        print_json(&probe(Command::new(&self.words[0]).args(&self.words[1..]), &self.path, within)?)
    }
}
