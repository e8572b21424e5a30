//! The runtime that an app declares, for its package or its image.

use super::{App, SourceFiles, sources};
use crate::conda::CondaError;
use crate::error::{Error, Result};
use crate::{Scratch, program, say};
use regrow_detect::{Commands, Package};

impl App {
    /// The same app with its runtime in a temporary folder, if its options ask for that.
    pub(crate) fn with_fetched_runtime(&self, scratch: &Scratch) -> Result<App> {
        let Some(channel) = &self.options.runtime_channel else { return Ok(self.clone()) };
        let files =
            SourceFiles::new(&self.folder, &sources::list(&self.folder, scratch.cache().root(), &self.languages)?);
        let processes = self.processes.iter().map(|process| vec![process.command.clone()]).collect();
        let commands = Commands { processes, installs: true, ..Commands::default() };
        let plan = files.detect("", |source| regrow_detect::plan(source, &commands));
        let packages = plan.map_err(|error| Error::Input(error.to_string()))?.runtime;
        if packages.is_empty() {
            return Ok(self.clone());
        }
        let listed = Vec::from_iter(packages.iter().map(Package::to_string)).join(", ");
        say(format!("Fetching {listed}."));
        let failed = |error: CondaError| Error::Failed(format!("cannot install {listed}: {error}"));
        let installer = channel.fetch_installer(&scratch.cache().folder("installer")?).map_err(failed)?;
        let prefix = scratch.folder("runtime")?;
        let install = |versions: fn(&Package) -> &String| {
            let specs =
                Vec::from_iter(packages.iter().map(|package| format!("{} {}", package.name, versions(package))));
            let words = channel.install_command(&installer.to_string_lossy(), &prefix.to_string_lossy(), &specs);
            let words = words.expect("a detected plan has only names and versions");
            program::output(scratch.command(&words[0]).args(&words[1..]), "")
                .map_err(|error| CondaError::of_output(&error.to_string()))
        };
        let installed = match install(|package| &package.preferred) {
            Err(CondaError::NoSuchVersion(_)) => install(|package| &package.accepted),
            result => result,
        };
        installed.map_err(failed)?;
        let mut app = self.clone();
        app.options.runtime = Some(prefix);
        Ok(app)
    }
}
