//! The images that a restore or a move needs on its nodes.

use crate::client::dispatch;
use crate::error::OrderError;
use crate::order::Order;
use regrow_agent::Agent;
use regrow_backup_planner::method;
use regrow_model::backup::Restore;
use regrow_model::{Name, View};
use regrow_scheduler::group::one_off::OneOff;

/// Gets the images of the instances that will start on a node. Returns their containers.
pub(super) async fn pull(agent: &Agent, restore: &Restore, node: &Name) -> Result<Vec<OneOff>, OrderError> {
    let slots = Vec::from_iter(restore.instances.iter().filter(|(_, at)| *at == node).map(|(id, _)| id.clone()));
    let target = node.clone();
    let look = move |view: &View| {
        let containers = method::containers(view, &slots, &target);
        (method::images(view, &containers), containers)
    };
    let (images, containers) = agent.report(move |snapshot| look(&snapshot.view)).await?;
    dispatch::send(agent, node, Order::Pull(images)).await?;
    Ok(containers)
}
