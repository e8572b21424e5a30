//! `regrow kv`: the keys of the store, users' and Regrow's own.

mod history;
mod read;
mod show;
mod txn;
mod write;

use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::store_target::StoreTarget;
use regrow_client::target::Target;

/// Read, write, watch and restore keys in the store
///
/// Keys that begin with /regrow/ are Regrow's own records. Read them here, but change
/// them only with other commands, such as `regrow apply`.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Kv {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Get(read::Get),
    Put(write::Put),
    Del(write::Del),
    Watch(read::Watch),
    Txn(txn::Txn),
    Ls(read::Ls),
    History(history::History),
    Diff(history::Diff),
    Restore(write::Restore),
}

impl Kv {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let open = |store: &StoreTarget| store.open_for(target, "kv");
        let to_change = |store: &StoreTarget| store.open_to_change(target, "kv");
        match self.verb {
            Verb::Get(verb) => verb.run(&open(&verb.store)?).await,
            Verb::Put(verb) => verb.run(&to_change(&verb.store)?).await,
            Verb::Del(verb) => verb.run(&to_change(&verb.store)?).await,
            Verb::Watch(verb) => verb.run(&open(&verb.store)?).await,
            Verb::Txn(verb) => verb.run(&to_change(&verb.store)?).await,
            Verb::Ls(verb) => verb.run(&open(&verb.store)?).await,
            Verb::History(verb) => verb.run(&open(&verb.store)?).await,
            Verb::Diff(verb) => verb.run(&open(&verb.store)?).await,
            Verb::Restore(verb) => verb.run(&to_change(&verb.store)?).await,
        }
    }
}
