//! The TXT record that proves the ownership of a domain. Source: RFC 8555, section 8.4.

use crate::client::command::{CommandError, UserCommand};
use crate::client::dns_provider::{ProviderError, Zone};
use regrow_model::Domain;
use std::time::Duration;

pub(crate) struct DnsChallenge<'a> {
    pub(crate) writer: RecordWriter<'a>,
    /// Time for the record to reach all name servers.
    pub(crate) wait: Duration,
}

pub(crate) enum RecordWriter<'a> {
    /// The command of `proxy.acme.dns`. Its arguments are those of lego's provider `exec`.
    Command(UserCommand<'a>),
    /// The provider of `proxy.dns`.
    Provider(Box<Zone>),
}

/// Why the TXT record was not added or removed. The change may still have had its effect.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error("the command of `proxy.acme.dns` failed: {0}")]
    Command(CommandError),
    #[error("cannot add {name} to DNS: {error}")]
    Add { name: String, error: ProviderError },
    #[error(transparent)]
    Remove(ProviderError),
}

impl DnsChallenge<'_> {
    pub(super) async fn present(&self, domain: &Domain, value: &str) -> Result<(), RecordError> {
        let name = record_name(domain);
        match &self.writer {
            RecordWriter::Command(command) => run(command, "present", &name, value).await,
            RecordWriter::Provider(zone) => {
                zone.add_text(&name, value).await.map_err(|error| RecordError::Add { name, error })
            }
        }
    }

    pub(super) async fn clean_up(&self, domain: &Domain, value: &str) -> Result<(), RecordError> {
        let name = record_name(domain);
        match &self.writer {
            RecordWriter::Command(command) => run(command, "cleanup", &name, value).await,
            RecordWriter::Provider(zone) => zone.remove_text(&name, value).await.map_err(RecordError::Remove),
        }
    }
}

fn record_name(domain: &Domain) -> String {
    format!("_acme-challenge.{}", domain.without_wildcard())
}

async fn run(command: &UserCommand<'_>, verb: &str, name: &str, value: &str) -> Result<(), RecordError> {
    command.run(&[verb, &format!("{name}."), value]).await.map_err(RecordError::Command)
}
