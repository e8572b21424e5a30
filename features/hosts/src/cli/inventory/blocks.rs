//! `regrow ssh-config` and `regrow hosts`.

use super::sources::Sources;
use crate::client::sources::SharedFile;
use crate::decide::sources::{Inventory, block, lines};
use clap::Args;
use regrow_client::exit::{Code, Failure, print, say};
use regrow_client::target::Target;
use regrow_model::Name;
use std::path::{Path, PathBuf};

/// Keep a block with your hosts in ~/.ssh/config
///
/// The hosts are those of `regrow inventory`, and failed nodes. The rest of the file stays.
///
/// Examples:
///   regrow ssh-config --dry-run
///   regrow ssh-config --from cluster --from hosts.csv --known-hosts
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct SshConfig {
    /// The file. Default: ~/.ssh/config
    #[arg(long)]
    file: Option<PathBuf>,
    /// Also keep the host keys of the nodes in ~/.ssh/known_hosts, or in this file
    #[arg(long, value_name = "FILE")]
    known_hosts: Option<Option<PathBuf>>,
    #[command(flatten)]
    options: Options,
}

/// Keep a block with your hosts in /etc/hosts
///
/// The hosts are those of `regrow inventory`, and failed nodes. The rest of the file stays.
///
/// Example:
///   regrow hosts --domain shop.internal
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Hosts {
    /// The file
    #[arg(long, default_value = "/etc/hosts")]
    file: PathBuf,
    /// Also name each host NAME.DOMAIN
    #[arg(long, value_parser = domain)]
    domain: Option<String>,
    #[command(flatten)]
    options: Options,
}

#[derive(Args)]
struct Options {
    #[command(flatten)]
    sources: Sources,
    /// The name in the block's marks. Give each cluster its own
    #[arg(long, value_name = "NAME", default_value = "regrow")]
    block: Name,
    /// Remove the block
    #[arg(long)]
    remove: bool,
    /// Print the difference, and change nothing
    #[arg(long)]
    dry_run: bool,
}

impl SshConfig {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let or_default = |path: Option<PathBuf>, name| {
            let default = || Some(std::env::home_dir()?.join(".ssh").join(name));
            path.or_else(default).ok_or_else(|| Failure::usage("HOME is not set; name the file"))
        };
        let inventory = self.options.inventory(target).await?;
        self.options.update(&or_default(self.file, "config")?, inventory.as_ref().map(lines::ssh_config), 0o600)?;
        let Some(file) = self.known_hosts else { return Ok(()) };
        self.options.update(&or_default(file, "known_hosts")?, inventory.as_ref().map(lines::known_hosts), 0o600)?;
        Ok(())
    }
}

impl Hosts {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let content = self.options.inventory(target).await?.map(|it| lines::hosts(&it, self.domain.as_deref()));
        let file = self.options.update(&self.file, content.clone(), 0o644)?;
        for (name, line) in lines::shadowed(&String::from_utf8_lossy(&file), &content.unwrap_or_default()) {
            say(format!(
                "Warning: line {line} of {} gives {name} another address, and comes first.",
                self.file.display()
            ));
        }
        Ok(())
    }
}

impl Options {
    /// `None`: the block is to be removed.
    async fn inventory(&self, target: &Target) -> Result<Option<Inventory>, Failure> {
        Ok(if self.remove { None } else { Some(self.sources.read(target, true).await?) })
    }

    /// Returns the file's new content.
    fn update(&self, path: &Path, content: Option<String>, mode: u32) -> Result<Vec<u8>, Failure> {
        let name = path.display().to_string();
        let file = SharedFile::read(path).map_err(|error| Failure::failed(format!("cannot read {name}: {error}")))?;
        let new = block::replace(&file.content, self.block.as_str(), content.as_deref());
        let new = new.map_err(|why| Failure::new(Code::Refused, format!("{name} was not changed: {why}")))?;
        if new == file.content {
            say(format!("{name} is up to date."));
        } else if self.dry_run {
            let [old, new] = [&file.content, &new].map(|bytes| String::from_utf8_lossy(bytes));
            print(&similar::TextDiff::from_lines(&*old, &*new).unified_diff().header(&name, &name).to_string())?;
        } else {
            file.write(&new, mode).map_err(|error| Failure::failed(format!("cannot write {name}: {error}")))?;
            say(format!("Updated {name}."));
        }
        Ok(new)
    }
}

fn domain(text: &str) -> Result<String, &'static str> {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let text = text.trim_matches('.');
    text.split('.').all(is_label).then(|| text.to_owned()).ok_or("write a domain, such as shop.internal")
}
