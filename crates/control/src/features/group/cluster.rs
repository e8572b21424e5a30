//! The cluster as the group planner sees it during one plan.

use super::placement::Placements;
use super::pool::Pools;
use super::ready::Ready;
use crate::features::Roster;
use regrow_model::{Name, Plan, Planned, Time, View};
use std::collections::BTreeMap;

/// The state that the parts of this planner share during one plan.
pub(super) struct Cluster<'a> {
    pub(super) view: &'a View,
    pub(super) now: Time,
    pub(super) roster: &'a Roster<'a>,
    pub(super) places: Placements<'a>,
    pub(super) pools: Pools<'a>,
    pub(super) ready: Ready<'a>,
    /// No new version of the group whose turn it is may begin: the cluster is paused, or a group that runs once or
    /// a canary comes first.
    pub(super) paused: bool,
    /// For a group, another one of its release whose canary has not passed.
    pub(super) awaited: BTreeMap<Name, Name>,
    /// Replacements of failed instances: they come first.
    pub(super) urgent: Vec<Planned>,
    pub(super) plan: Plan,
}
