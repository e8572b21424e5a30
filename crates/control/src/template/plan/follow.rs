//! A worker has only the services that its record of a template lists. A rendering that has read another one is thrown away,
//! and done again when that service has arrived.

use super::Step;
use regrow_model::Plan;
use regrow_model::observed::{self, Inputs};
use regrow_model::worker::FollowedServices;
use regrow_render::reads::ALL_SERVICES;

impl Step<'_> {
    /// Asks for the services among `inputs` that this node does not receive yet. Returns whether there are any.
    pub(super) fn awaits_services(&self, inputs: &Inputs, plan: &mut Plan) -> bool {
        let Some(follows) = self.more_to_follow(inputs) else { return false };
        let (status, why) = (observed::Template { follows, ..self.status.clone() }, "it reads further services");
        plan.actions.push(self.record(status, why.to_owned(), self.template.cause.clone()));
        true
    }

    pub(super) fn more_to_follow(&self, inputs: &Inputs) -> Option<FollowedServices> {
        let known = &self.status.follows;
        if known.all || !self.view.is_worker(self.node) {
            return None;
        }
        let names = known.names.iter().chain(inputs.services.keys()).cloned().collect();
        Some(FollowedServices { all: inputs.keys.contains_key(ALL_SERVICES), names }).filter(|next| next != known)
    }
}
