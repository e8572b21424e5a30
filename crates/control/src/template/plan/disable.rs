//! Servers leave HAProxy's rotation before the files without them are checked.
//!
//! The check takes most of the time of a change, and until then HAProxy would send requests to an instance that has ended.
//! So HAProxy is told through its runtime socket first. The record says so ([`observed::Template::disabled_at`]) before it
//! happens: if the change then comes to nothing, the files in place are loaded again and HAProxy has its servers back.

use super::Step;
use super::notify::Readers;
use crate::template::haproxy;
use crate::template::set::RenderedSet;
use regrow_model::key::{Change as Write, Record};
use regrow_model::observed::{self, Inputs};
use regrow_model::{Action, Plan, Planned, Time};
use std::sync::Arc;

impl Step<'_> {
    /// The same as [`Step::disable`] for a change that has not settled, if a service has fewer healthy endpoints. It is
    /// asked once for each change, because it renders.
    pub(super) fn disable_early(&self, inputs: &Inputs, pending_since: Time, plan: &mut Plan) -> bool {
        let before = self.tried().map(|before| &before.healthy);
        let is_less = |(service, healthy)| before.and_then(|before| before.get(service)) > Some(healthy);
        // What is refused here is recorded when the change has settled.
        let mut later = Plan::default();
        if self.running_haproxy().is_none() || !inputs.healthy.iter().any(is_less) || !self.enough(inputs, &mut later) {
            return false;
        }
        let Some(set) = self.rendered().ok().filter(|set| self.more_to_follow(&set.inputs).is_none()) else {
            return false;
        };
        !self.awaits_lookups(&set.inputs, &mut later)
            && self.may_be_loaded(&set, &mut later)
            && !self.known_bad(&set, &mut later)
            && self.disable(&set, pending_since, plan)
    }

    /// Takes the servers out of HAProxy's rotation that are not in a set which is to be installed. False when there are
    /// none, or when HAProxy needs a reload for this set.
    ///
    /// Not while an attempt has failed: HAProxy would lose and get back its servers with each further one.
    pub(super) fn disable(&self, set: &RenderedSet, pending_since: Time, plan: &mut Plan) -> bool {
        let Some(running) = self.running_haproxy() else { return false };
        let wanted: Vec<Arc<str>> = set.files.iter().map(|file| file.content.clone()).collect();
        let commands = haproxy::first(running.loaded, &wanted, running.parked);
        if commands.is_empty() {
            return false;
        }
        let (pending_since, disabled_at) = (Some(pending_since), Some(self.now));
        let status = observed::Template { pending_since, disabled_at, ..self.status.clone() };
        let record = Record::Template(self.name.clone(), self.node.clone(), Box::new(status));
        let change = self.change(&set.inputs);
        let cause = self.cause(&change);
        let action = Action::Disable { template: self.name.clone(), socket: running.socket, commands };
        let planned = self.planned(action, format!("{} changed", change.input), cause);
        plan.actions.push(Planned { intent: vec![Write::Put(record)], ..planned });
        true
    }

    /// The HAProxy that runs with the files in place, if it may be told something before them.
    fn running_haproxy(&self) -> Option<super::notify::Haproxy<'_>> {
        let reload = self.template.spec.reload.as_ref().filter(|reload| reload.haproxy_socket.is_some())?;
        let written = self.status.written.as_ref()?;
        // What a new source leaves out may be its fault, so that waits for the wave.
        let is_untried = self.template.spec.wave.is_some() && written.inputs.template != self.template.revision;
        if is_untried || self.status.problem.is_some() || self.is_astray(written) || self.is_to_be_loaded(written) {
            return None;
        }
        match self.readers(reload, Some(self.now), &mut Plan::default()) {
            Readers::Tell(instances) => self.haproxy(reload, &instances),
            Readers::HaveRead | Readers::None | Readers::Wait | Readers::Unknown => None,
        }
    }
}
