//! The description of a background task.

use super::ticker::{Schedule, Ticker};
use crate::published::Role;
use futures_util::FutureExt;
use regrow_api::BoxFuture;
use regrow_model::desired::Cluster;
use std::sync::Arc;
use std::time::Duration;

type Body = Box<dyn Fn(&Role, Ticker) -> Option<BoxFuture<'static, ()>> + Send + Sync>;
type IsSameSection = Box<dyn Fn(&Cluster, &Cluster) -> bool + Send + Sync>;

/// A loop with a name. By default it runs on every node, and its ticker wakes it each second.
pub struct Task {
    pub(super) name: &'static str,
    pub(super) is_leaders: bool,
    runs_in_drills: bool,
    pub(super) schedule: Schedule,
    is_same_section: Option<IsSameSection>,
    body: Body,
}

impl Task {
    /// `body` gets a new clone of `state` at each start.
    pub fn new<S, F>(name: &'static str, state: S, body: impl Fn(S, Ticker) -> F + Send + Sync + 'static) -> Task
    where
        S: Clone + Send + Sync + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let body: Body = Box::new(move |_, ticker| Some(body(state.clone(), ticker).boxed()));
        Task {
            name,
            is_leaders: false,
            runs_in_drills: true,
            schedule: Schedule::default(),
            is_same_section: None,
            body,
        }
    }

    /// A task that needs a spec. It is restarted when its `section` changes, or the cluster's name or folder.
    pub fn with_spec<S, T, F>(
        name: &'static str,
        section: fn(&Cluster) -> &T,
        state: S,
        body: impl Fn(S, Arc<Cluster>, Ticker) -> F + Send + Sync + 'static,
    ) -> Task
    where
        S: Clone + Send + Sync + 'static,
        T: PartialEq + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let body: Body = Box::new(move |role, ticker| Some(body(state.clone(), role.cluster.clone()?, ticker).boxed()));
        let is_same: IsSameSection =
            Box::new(move |old, new| old.name == new.name && old.root == new.root && section(old) == section(new));
        Task {
            name,
            is_leaders: false,
            runs_in_drills: true,
            schedule: Schedule::default(),
            is_same_section: Some(is_same),
            body,
        }
    }

    /// Runs only while this agent leads.
    pub fn on_leader(self) -> Task {
        Task { is_leaders: true, ..self }
    }

    /// It acts on services or people outside the cluster, which belong to the real cluster during a drill.
    pub fn except_in_drills(self) -> Task {
        Task { runs_in_drills: false, ..self }
    }

    /// The longest time between two ticks.
    pub fn every(mut self, period: Duration) -> Task {
        self.schedule.period = period;
        self
    }

    /// A change of the view also ends the wait, but not sooner than `gap` after the last tick.
    pub fn on_change(mut self, gap: Duration) -> Task {
        self.schedule.gap = Some(gap);
        self
    }

    /// The body; `None`: it does not run in this role.
    pub fn start(&self, role: &Role, ticker: Ticker) -> Option<BoxFuture<'static, ()>> {
        let lacks_leadership = self.is_leaders && !role.leads;
        if lacks_leadership || self.is_held_by_drill(role) { None } else { (self.body)(role, ticker) }
    }

    /// Whether a body that was started in the role `old` goes on.
    pub(super) fn is_unaffected(&self, old: &Role, new: &Role) -> bool {
        let is_same_spec = match (&self.is_same_section, &old.cluster, &new.cluster) {
            (None, ..) | (_, None, None) => true,
            (Some(is_same), Some(old), Some(new)) => is_same(old, new),
            (Some(_), ..) => false,
        };
        let is_same_leadership = !self.is_leaders || old.leads == new.leads;
        is_same_spec && is_same_leadership && self.is_held_by_drill(old) == self.is_held_by_drill(new)
    }

    fn is_held_by_drill(&self, role: &Role) -> bool {
        !self.runs_in_drills && role.cluster.as_ref().is_some_and(|cluster| cluster.is_drill)
    }
}
