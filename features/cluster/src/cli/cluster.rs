use super::add::{Add, Restore};
use super::machines::interruptible;
use clap::{Args, Subcommand};
use regrow_client::exit::Failure;
use regrow_client::target::Target;

/// Create or restore a cluster on bare machines, over ssh
///
/// Example:
///   regrow cluster create root@10.0.0.1 root@10.0.0.2 root@10.0.0.3
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Cluster {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Create a cluster from bare machines, over ssh
    ///
    /// It does what `regrow node add` does for a new cluster, and turns on the private network.
    /// The cluster's recovery key is saved on this machine.
    /// After an interruption or a failure, run the same command again.
    ///
    /// Examples:
    ///   regrow cluster create root@10.0.0.1 root@10.0.0.2 root@10.0.0.3
    ///   regrow cluster create --cluster staging root@10.1.0.1
    #[command(verbatim_doc_comment)]
    Create(Add),
    Restore(Restore),
}

impl Cluster {
    /// Runs the command.
    pub async fn run(self, target: &Target) -> Result<(), Failure> {
        match self.verb {
            Verb::Create(add) => interruptible(add.founding().run(target)).await,
            Verb::Restore(restore) => interruptible(restore.run(target)).await,
        }
    }
}
