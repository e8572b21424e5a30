//! `regrow key`: certificates and the authority that issues them.

mod ls;
mod revoke;
mod rotate;
mod sign;

use clap::builder::RangedI64ValueParser;
use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::target::Target;

/// Default validity of a certificate in days.
pub(super) const DAYS: u32 = 365;
/// Longest validity: that of the authority.
const DAYS_MAX: i64 = 3650;

/// Parses `--days`.
pub(super) fn days() -> RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=DAYS_MAX)
}

/// Issue, list, rotate and revoke TLS certificates
///
/// Run these commands on the machine where `regrow init` was run: only its data
/// folder has the private key of the certificate authority.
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
    let data = regrow_client::credentials::data_folder(target.data.as_deref(), false);
    regrow_client::keys::Folder::found(&data).ok_or_else(|| {
        let path = regrow_client::keys::Folder::of(&data).path(regrow_client::keys::CA);
        let hint = "to create them, run `regrow init`; to use another data folder, add --data DIR";
        Failure::new(
            regrow_client::exit::Code::NotFound,
            format!("there are no keys: {} does not exist\n  {hint}", path.display()),
        )
    })
}
