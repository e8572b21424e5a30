//! The leader records when no more visitors come to a drained node. A node that leaves the cluster waits for that.

use crate::state::submit;
use regrow_agent::{Agent, Ticker};
use regrow_model::{View, desired};
use regrow_node::clock::now;
use regrow_proxy_planner::{Request, remaining_visitors};
use std::time::Duration;

/// Interval between two looks while a node waits.
const POLL: Duration = Duration::from_millis(500);

pub(crate) async fn run(agent: Agent, mut ticker: Ticker) {
    ticker.ignore_instances(true);
    loop {
        let view = agent.inspect(|state| {
            let view = state.view();
            view.node_goals.values().any(|wanted| wanted.has_visitors).then(|| view.clone())
        });
        let Ok(view) = view.await else { return };
        let Some(view) = view else {
            ticker.tick().await;
            continue;
        };
        for request in requests(&view) {
            ticker.report(&submit(&agent, request).await);
        }
        tokio::time::sleep(POLL).await;
    }
}

fn requests(view: &View) -> Vec<Request> {
    let waiting = view.node_goals.iter().filter(|(_, wanted)| wanted.has_visitors);
    let done = waiting.filter(|(node, _)| remaining_visitors(view, node, now()).is_none());
    done.map(|(node, wanted)| Request::VisitorsGone { node: node.clone(), old: desired::Node::clone(wanted) }).collect()
}
