//! The user's command that sets TXT records. Its arguments are those of lego's provider `exec`.

use regrow_model::Domain;
use regrow_model::spec::DnsHook;
use regrow_node::exec::{Exec, Leftovers, run};
use regrow_node::secrets::Mask;
use regrow_text::Secret;
use std::collections::BTreeMap;
use std::time::Duration;

const RUN_MAX: Duration = Duration::from_secs(120);

pub(crate) struct DnsCommand<'a> {
    pub(crate) hook: &'a DnsHook,
    pub(crate) secrets: BTreeMap<String, Secret>,
    /// The spec's folder, which the leader may lack.
    pub(crate) root: &'a str,
}

impl DnsCommand<'_> {
    /// `verb`: `present` or `cleanup`.
    pub(super) async fn run(&self, verb: &str, domain: &Domain, value: &str) -> Result<(), String> {
        let record = format!("_acme-challenge.{}.", domain.as_str().trim_start_matches("*."));
        let command = &[&self.hook.command[..], &[verb.to_owned(), record, value.to_owned()]].concat();
        let environment =
            &Vec::from_iter(self.secrets.iter().map(|(name, value)| (name.as_str(), value.expose().to_owned())));
        let directory = if std::path::Path::new(self.root).is_dir() { self.root } else { "/" };
        let why =
            match run(Exec { command, directory, environment, timeout: RUN_MAX, leftovers: Leftovers::Kill }).await {
                Ok(ran) if ran.status.success() => return Ok(()),
                Ok(ran) => ran.says(),
                Err(error) => error.text,
            };
        Err(format!("the command of `proxy.acme.dns` failed: {}", Mask::new(self.secrets.values()).masked(why)))
    }
}
