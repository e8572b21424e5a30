//! Tells the node which calls to services HAProxy takes, so that their callers can start.

use super::{RoundError, Supervisor};
use regrow_model::link::{CallOrigin, LOOPBACK, PORT, Served};
use regrow_node::port::must_be_free;
use regrow_scheduler::network::NodeRouting;

impl Supervisor {
    /// Makes new callers wait for the links that `routing` lacks, before HAProxy closes them. Returns whether an instance
    /// was assigned since `routing` was computed that needs one of them: it may have started already.
    pub(super) async fn withdraw_links(&self, routing: &NodeRouting) -> bool {
        let agent = &self.proxy.agent;
        let mut withdrawn = Served::new();
        agent.world.links().served.send_if_modified(|served| {
            withdrawn.extend(served.extract_if(.., |link, _| !routing.served.contains_key(link)));
            !withdrawn.is_empty()
        });
        if withdrawn.is_empty() {
            return false;
        }
        let is_needed = agent.inspect(move |reconciler| {
            reconciler.view().assignments.on(reconciler.node()).any(|(_, assignment)| {
                let caller = CallOrigin::of(&assignment.workload);
                let mut addresses = assignment.workload.connectivity().links.keys();
                addresses.any(|address| withdrawn.contains_key(&(*address, caller)))
            })
        });
        is_needed.await == Ok(true)
    }

    pub(super) fn publish_links(&self, routing: &NodeRouting) {
        let loaded = match &self.links {
            Some((_, Err(error))) => Err(error.to_string()),
            Some((_, Ok(()))) | None => Ok(()),
        };
        let served: Served =
            routing.served.iter().map(|(link, kernel)| (*link, kernel.clone().and(loaded.clone()))).collect();
        self.proxy
            .agent
            .world
            .links()
            .served
            .send_if_modified(|known| std::mem::replace(known, served.clone()) != served);
    }
}

/// A reload that cannot bind one address pauses all the others. Only a program that listens on all addresses can be in the way,
/// so any address that HAProxy does not have shows it.
pub(super) fn check_port(routing: &NodeRouting) -> Result<(), RoundError> {
    if routing.links.is_empty() {
        return Ok(());
    }
    let address = LOOPBACK.network().to_string();
    must_be_free(&address, PORT, "cannot listen for calls to services").map_err(RoundError::LinkPort)
}
