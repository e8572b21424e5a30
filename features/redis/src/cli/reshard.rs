//! `regrow redis reshard`.

use crate::plan;

use super::access::{ClusterNodes, find, require_healthy};
use super::failure::{Exit, Failure};
use super::io::Io;
use super::slot_moves::{SlotMoveOptions, confirm_and_move};

/// Arguments of `reshard`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A node of the cluster
    #[arg(value_name = "NODE")]
    cluster: ClusterNodes,
    /// The master that receives the slots: its address or the start of its ID
    #[arg(long, value_name = "MASTER")]
    to: String,
    /// Number of slots to move
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=16_384))]
    slots: u16,
    /// Masters to take the slots from. Default: all others
    #[arg(long, value_name = "MASTER", value_delimiter = ',')]
    from: Vec<String>,
    #[command(flatten)]
    how: SlotMoveOptions,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let mut cluster = args.how.access.open(&args.cluster).await?;
    require_healthy(&cluster)?;
    let to = find(&cluster, &args.to)?.id.clone();
    let from =
        args.from.iter().map(|text| find(&cluster, text).map(|node| node.id.clone())).collect::<Result<Vec<_>, _>>()?;
    let moves = plan::reshard(cluster.picture(), &from, &to, usize::from(args.slots))?;
    confirm_and_move(&mut cluster, &moves, &args.how, io).await?;
    Ok(Exit::Done)
}
