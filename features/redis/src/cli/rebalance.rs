//! `regrow redis rebalance`.

use std::collections::BTreeMap;

use crate::plan;

use super::access::{ClusterNodes, find, require_healthy};
use super::failure::{Exit, Failure};
use super::io::Io;
use super::slot_moves::{SlotMoveOptions, confirm_and_move};

/// Arguments of `rebalance`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A node of the cluster
    #[arg(value_name = "NODE")]
    cluster: ClusterNodes,
    /// Relative share of slots for a master. Default: 1 for each; 0 moves all its slots away
    #[arg(long, value_name = "MASTER=N", value_delimiter = ',', value_parser = weight)]
    weight: Vec<(String, u32)>,
    /// Also move slots to masters that have none
    #[arg(long)]
    include_empty: bool,
    /// Do nothing if all masters are within this many percent of their share
    #[arg(long, value_name = "PERCENT", default_value_t = 2.0)]
    threshold: f64,
    #[command(flatten)]
    how: SlotMoveOptions,
}

fn weight(text: &str) -> Result<(String, u32), String> {
    let (node, weight) = text.rsplit_once('=').ok_or("write MASTER=N")?;
    Ok((node.to_owned(), weight.parse().map_err(|_| "the weight is not a whole number")?))
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let mut cluster = args.how.access.open(&args.cluster).await?;
    require_healthy(&cluster)?;
    let mut weights = BTreeMap::new();
    for (text, weight) in &args.weight {
        weights.insert(find(&cluster, text)?.id.clone(), *weight);
    }
    let moves = plan::rebalance(cluster.picture(), &weights, args.include_empty, args.threshold)?;
    confirm_and_move(&mut cluster, &moves, &args.how, io).await?;
    Ok(Exit::Done)
}
