//! The subcommands of `regrow redis`.
//!
//! Data goes to `out`, messages to `err`; with `--json` the data is one JSON object. A command that changes a cluster first
//! prints the changes and asks for confirmation; `--yes` skips the question, and `--dry-run` only prints the changes.

mod access;
mod add_node;
mod backup;
mod check;
mod create;
mod drill;
mod failover;
mod failure;
mod fix;
mod io;
mod migrate;
mod migrate_back;
mod migrate_request;
mod migrate_show;
mod monitor;
mod proxy;
mod rebalance;
mod remove_node;
mod reshard;
mod restore;
mod slot_moves;
mod status;
mod switch;
mod tls;
mod upgrade;

use std::pin::Pin;

use regrow_redis_client::address::Address;

pub use create::Launch;
pub use failure::{Exit, Failure};
pub use io::Io;

/// The subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a cluster from empty servers
    Create(create::Args),
    /// Check a cluster and list its problems
    Check(check::Args),
    /// Show nodes, slots, memory and replication lag
    Status(status::Args),
    /// Repair slots that are open, claimed twice or not served
    Fix(fix::Args),
    /// Add an empty server to a cluster
    AddNode(add_node::Args),
    /// Move a node's slots to others and remove it from the cluster
    RemoveNode(remove_node::Args),
    /// Move slots to a master
    Reshard(reshard::Args),
    /// Distribute slots evenly or by weight
    Rebalance(rebalance::Args),
    /// Promote a replica to master
    Failover(failover::Args),
    /// Restart nodes one by one, for a new version or configuration, without downtime
    Upgrade(upgrade::Args),
    /// Test a failover: break a node under load and measure the effect on clients
    Drill(drill::Args),
    /// Migrate data to another server or cluster while it is in use
    Migrate(migrate::Args),
    /// Back up a server or cluster to files while it is in use
    Backup(backup::Args),
    /// Restore a backup to a server or cluster
    Restore(restore::Args),
    /// Run a proxy that gives clients without cluster support one address
    Proxy(proxy::Args),
    /// Serve metrics for Prometheus and a health check
    Monitor(monitor::Args),
    /// Switch a running proxy to another backend without failed commands
    Switch(switch::Args),
}

impl Command {
    /// The servers to start before `create`, and whether `--yes` and `--dry-run` are given. The caller starts them and then
    /// calls [`Self::launched`].
    pub fn launch(&self) -> Option<(&Launch, bool, bool)> {
        let Self::Create(args) = self else { return None };
        args.launch.count.map(|_| (&args.launch, args.consent.yes, args.consent.dry_run))
    }

    /// The same command with the addresses of the started servers.
    pub fn launched(self, servers: Vec<Address>) -> Self {
        match self {
            Self::Create(mut args) => {
                args.launch.count = None;
                args.servers = vec![create::AddressList(servers)];
                Self::Create(args)
            }
            other => other,
        }
    }
}

/// Runs a command until it finishes. A closed pipe counts as success.
///
/// The future is boxed so that the toolbox is compiled once, here. An `async fn` is compiled in each crate that awaits it.
#[inline(never)]
pub fn run(command: Command, io: &mut Io) -> Pin<Box<dyn Future<Output = Result<Exit, Failure>> + '_>> {
    Box::pin(dispatch(command, io))
}

async fn dispatch(command: Command, io: &mut Io) -> Result<Exit, Failure> {
    let done = match command {
        Command::Create(args) => create::run(args, io).await,
        Command::Check(args) => check::run(args, io).await,
        Command::Status(args) => status::run(args, io).await,
        Command::Fix(args) => fix::run(args, io).await,
        Command::AddNode(args) => add_node::run(args, io).await,
        Command::RemoveNode(args) => remove_node::run(args, io).await,
        Command::Reshard(args) => reshard::run(args, io).await,
        Command::Rebalance(args) => rebalance::run(args, io).await,
        Command::Failover(args) => failover::run(args, io).await,
        Command::Upgrade(args) => upgrade::run(args, io).await,
        Command::Drill(args) => drill::run(args, io).await,
        Command::Migrate(args) => migrate::run(args, io).await,
        Command::Backup(args) => backup::run(args, io).await,
        Command::Restore(args) => restore::run(args, io).await,
        Command::Proxy(args) => proxy::run(args, io).await,
        Command::Monitor(args) => monitor::run(args, io).await,
        Command::Switch(args) => switch::run(args, io).await,
    };
    match done {
        Err(Failure::Output(error)) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(Exit::Done),
        done => done,
    }
}
