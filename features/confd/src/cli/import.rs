//! `regrow import confd`.

use super::read_confd_settings;
use crate::client::{read_resource, resource_files};
use clap::Args;
use regrow_client::exit::{Failure, plain, print, say};
use regrow_client::imported::{absolute, write_new};
use regrow_model::Name;
use std::path::PathBuf;

/// Translate confd's conf.d/*.toml into the templates of a spec
///
/// Prints the spec, and lists on standard error what behaves differently. The sources stay
/// where they are.
///
/// Example:
///   regrow import confd /etc/confd --cluster shop --output regrow.yaml
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Confd {
    /// The folder with conf.d and templates
    #[arg(value_name = "DIR", default_value = "/etc/confd")]
    confdir: PathBuf,
    /// The cluster's name
    #[arg(long, value_name = "NAME", default_value = "confd")]
    cluster: Name,
    /// What is put before all keys. Default: as in confd.toml, or in each resource
    #[arg(long)]
    prefix: Option<String>,
    /// Write the spec to this new file
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl Confd {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let settings = read_confd_settings(&self.confdir, None)?;
        if settings.noop || settings.sync_only {
            say(
                "Warning: `noop` and `sync-only` are not carried over: the spec writes the files and runs the commands.",
            );
        }
        let prefix = self.prefix.or(settings.prefix);
        let mut resources = Vec::new();
        for path in resource_files(&self.confdir).map_err(Failure::usage)? {
            let read = read_resource(&self.confdir, &path, prefix.as_deref());
            let (resource, source) = read.map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?;
            resource
                .ignored()
                .for_each(|key| say(format!("Warning: {}: `{}` is ignored.", path.display(), plain(key))));
            resources.push((path.file_name().unwrap_or_default().to_string_lossy().into_owned(), resource, source));
        }
        if resources.is_empty() {
            return Err(Failure::usage(format!("{}/conf.d has no *.toml", self.confdir.display())));
        }
        let sources = absolute(&self.confdir.join("templates"))?;
        let translation = crate::translate(&self.cluster, &sources, &resources).map_err(Failure::usage)?;
        self.output.map_or_else(|| print(&translation.spec), |path| write_new(&path, &translation.spec))?;
        translation.notes.iter().for_each(say);
        say(
            "Every node will render these templates, with the keys of the cluster's store. Put the keys there before you apply.",
        );
        Ok(())
    }
}
