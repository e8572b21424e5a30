//! `regrow key`: certificates and the authority that issues them.

mod ls;
mod revoke;
mod rotate;
mod sign;

use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::keys::CA_LIFETIME;
use regrow_client::target::Target;
use std::time::Duration;

/// The longest `--days`: the authority's own.
const DAYS_MAX: i64 = (CA_LIFETIME.as_secs() / DAY_SECONDS) as i64;
const DAY_SECONDS: u64 = 86_400;
/// The shortest `--lifetime`. A renewal needs several tries within half of it.
const LIFETIME_MIN: Duration = Duration::from_secs(60);

#[derive(Args, Clone, Copy)]
pub(super) struct Validity {
    /// Days until the certificate expires
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX))]
    days: u32,
    /// The same as a time, such as 12h
    #[arg(long, value_name = "TIME", value_parser = parse_lifetime, conflicts_with = "days")]
    lifetime: Option<Duration>,
}

impl Validity {
    pub(super) fn lifetime(self) -> Duration {
        self.lifetime.unwrap_or(Duration::from_secs(u64::from(self.days) * DAY_SECONDS))
    }
}

fn parse_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    let fits = (LIFETIME_MIN..=CA_LIFETIME).contains(&lifetime);
    fits.then_some(lifetime).ok_or_else(|| format!("give a time from one minute to {DAYS_MAX} days"))
}

/// Issue, list, rotate and revoke TLS certificates
///
/// Run these commands on a machine with the private key of the certificate authority:
/// where `regrow init` was run, or after `regrow node add` on a node of the store.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Key {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Node(sign::Node),
    Client(sign::Client),
    Ls(ls::Ls),
    Rotate(rotate::Rotate),
    Revoke(revoke::Revoke),
}

impl Key {
    /// Runs the command.
    pub fn run(self, target: &Target) -> Result<(), Failure> {
        match self.verb {
            Verb::Node(verb) => verb.run(target),
            Verb::Client(verb) => verb.run(target),
            Verb::Ls(verb) => verb.run(target),
            Verb::Rotate(verb) => verb.run(target),
            Verb::Revoke(verb) => verb.run(target),
        }
    }
}

/// The keys of the data folder.
fn folder(target: &Target) -> Result<regrow_client::keys::Folder, Failure> {
    target.require_node("key")?;
    let data = regrow_client::credentials::data_folder(target.data.as_deref(), false);
    regrow_client::keys::Folder::found(&data).ok_or_else(|| {
        let path = regrow_client::keys::Folder::of(&data).path(regrow_client::keys::CA);
        let hint = "to create them, run `regrow init`; to use another data folder, add --data DIR";
        Failure::new(
            regrow_client::exit::Code::NotFound,
            format!("there are no keys: {} does not exist", path.display()),
        )
        .with_hint(hint)
    })
}
