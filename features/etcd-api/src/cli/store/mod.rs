//! `regrow store`: the store as a whole.

mod compact;
mod relocate;
mod repair;
mod replicate;
mod restore;
mod snapshot;
mod status;

use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::store_target::StoreTarget;
use regrow_client::target::Target;

/// Show, back up, restore, move, replicate and repair the store
#[derive(Args)]
pub struct Store {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    Status(status::Status),
    Snapshot(snapshot::Snapshot),
    Restore(restore::Restore),
    Compact(compact::Compact),
    Move(relocate::Move),
    Replicate(replicate::Replicate),
    Replace(repair::Replace),
    Recover(repair::Recover),
}

impl Store {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        let data = target.data.as_deref();
        // The members of a store admit only nodes.
        let on_node = |store: &StoreTarget, command| {
            if store.store.is_none() {
                target.require_node(command)?;
            }
            store.open(data)
        };
        match self.verb {
            Verb::Status(verb) => verb.run(&on_node(&verb.store, "store status")?, data).await,
            Verb::Replicate(verb) => {
                let source = on_node(&verb.store, "store replicate")?;
                verb.run(&source, target).await
            }
            Verb::Replace(verb) => verb.run(target).await,
            Verb::Recover(verb) => verb.run(target).await,
            Verb::Snapshot(verb) => verb.run(&verb.store.open_for(target, "store snapshot")?).await,
            Verb::Restore(verb) => verb.run(target).await,
            Verb::Move(verb) => verb.run(&on_node(&verb.store, "store move")?, data).await,
            Verb::Compact(verb) => verb.run(&verb.store.open_to_change(target, "store compact")?).await,
        }
    }
}
