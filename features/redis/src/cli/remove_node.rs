//! `regrow redis remove-node`.

use crate::plan;
use crate::topology::NodeId;

use super::access::{Access, ClusterNodes, Confirmation, find, name, require_healthy};
use super::failure::{Exit, Failure};
use super::io::Io;
use super::slot_moves::{BatchOptions, Outcome, carry, shown};
use crate::admin::{Cluster, MovedSlots};

/// Arguments of `remove-node`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A node of the cluster, but not the one to remove
    #[arg(value_name = "NODE")]
    cluster: ClusterNodes,
    /// The node to remove: its address or ID. Give the full ID of a node that does not answer
    #[arg(value_name = "LEAVING")]
    leaving: String,
    #[command(flatten)]
    pace: BatchOptions,
    #[command(flatten)]
    consent: Confirmation,
    #[command(flatten)]
    access: Access,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let mut cluster = args.access.open(&args.cluster).await?;
    let (leaving, title, master) = match silent(&cluster, &args.leaving) {
        Some(id) => {
            let title = format!("the node {id}, which does not answer,");
            if cluster
                .picture()
                .views
                .values()
                .any(|view| view.nodes.get(&id).is_some_and(|node| !node.slots.is_empty()))
            {
                return Err(Failure::Refused {
                    why: format!("{title} still has slots"),
                    hint: "start it, or promote one of its replicas with `regrow redis failover --takeover`".to_owned(),
                });
            }
            (id, title, false)
        }
        None => {
            require_healthy(&cluster)?;
            let node = find(&cluster, &args.leaving)?;
            (node.id.clone(), name(node), node.flags.master)
        }
    };
    let moves = if master { plan::drain(cluster.picture(), &leaving)? } else { Vec::new() };
    let mut text = if moves.is_empty() { String::new() } else { shown(&cluster, &moves) };
    text += &format!("remove {title} from the cluster, and reset it");
    if args.consent.dry_run {
        io.data(args.access.json, &Outcome { done: false, moves: &moves, carried: MovedSlots::default() }, || text)?;
        return Ok(Exit::Done);
    }
    io.say(&text);
    if !args.consent.yes {
        io.confirm(&format!("Remove {title}?"))?;
    }
    let settle = args.access.settle();
    let carried = if moves.is_empty() {
        MovedSlots::default()
    } else {
        carry(&mut cluster, &moves, args.pace, settle, io).await?
    };
    cluster.remove(&leaving, settle).await?;
    io.data(args.access.json, &Outcome { done: true, moves: &moves, carried }, || {
        format!("removed {title}; {} slots with {} keys were moved to other nodes", carried.slots, carried.keys)
    })?;
    Ok(Exit::Done)
}

/// A node that did not answer, by its full ID or address.
fn silent(cluster: &Cluster, text: &str) -> Option<NodeId> {
    cluster
        .picture()
        .unheard
        .iter()
        .find(|(id, unheard)| id.as_str() == text || unheard.address.to_string() == text)
        .map(|(id, _)| id.clone())
}
