//! A copy of what the reconciler knows, for reports and dry runs. Callers choose their cost, so they run outside the loop.

use super::Command;
use super::plans::Plans;
use crate::apply::{self, OrderError};
use crate::template;
use regrow_model::key::{Change, Record};
use regrow_model::plan::Held;
use regrow_model::{CauseId, Name, Plan, Recorded, Revision, Time, View};
use regrow_plan::{Difference, Resolved};
use std::collections::BTreeSet;

/// Most files of new or changed templates that a dry run renders. The others are among its differences, without a first step.
const FILES_MAX: usize = 20;

/// A reconciler at one moment.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// All records.
    pub view: View,
    /// Its node.
    pub node: Name,
    /// Whether it plans for the cluster.
    pub leads: bool,
    /// The actions that its last plan held back.
    pub held: Vec<Held>,
}

impl Snapshot {
    /// The held actions of this node and of the cluster. A node that does not lead plans for the cluster only when asked.
    pub fn all_held(&self, now: Time) -> Vec<Held> {
        let cluster = (!self.leads).then(|| Plans::of_cluster(&self.view, false, now).held);
        self.held.iter().cloned().chain(cluster.into_iter().flatten()).collect()
    }

    /// The plan at this moment.
    pub fn plan(&self, now: Time) -> Plan {
        Plans::of(&self.view, &self.node, self.leads, now).merged()
    }

    /// The files of a template, rendered now; `None` when there is no such template.
    pub fn render(&self, name: &Name) -> Option<Result<template::RenderedSet, template::RenderError>> {
        self.view.templates.contains_key(name).then(|| template::render(&self.view, &self.node, name))
    }

    /// The differences that a spec would make, and the first actions after it.
    pub fn of_spec(&self, resolved: &Resolved, now: Time) -> Result<(Vec<Difference>, Plan), OrderError> {
        apply::check(&self.view, resolved)?;
        let applied = apply::apply(&self.view, resolved, &CauseId::new(now, 0), now);
        apply::fits_format(&self.view, &applied.recorded)?;
        Ok((applied.differences, self.plan_after(applied.recorded, self.leads, now)))
    }

    /// The first actions after a command, without those that are planned anyway.
    pub fn of_command(&self, command: &Command, now: Time) -> Result<Plan, OrderError> {
        let (_, recorded) = command.work_out(&self.view, &CauseId::new(now, 0), now)?;
        let (before, mut after) =
            (self.plan_after(Recorded::default(), true, now), self.plan_after(recorded, true, now));
        after.actions.retain(|new| !before.actions.iter().any(|old| old.object == new.object && old.why == new.why));
        after.held.retain(|new| !before.held.contains(new));
        Ok(after)
    }

    fn plan_after(&self, recorded: Recorded, leads: bool, now: Time) -> Plan {
        let mut view = self.view.clone();
        view.local.previews_after = Some(view.revision);
        let (revision, mut files) = (Revision(view.revision.0 + 1), 0);
        for change in recorded.changes {
            if let Change::Put(Record::DesiredTemplate(_, template)) = &change {
                files += template.sources.len();
            }
            match change {
                Change::Put(Record::DesiredTemplate(..)) if files > FILES_MAX => {}
                Change::Put(record) => view.put(record, revision),
                Change::Delete(key) => view.delete(&key),
            }
        }
        // The keys of a new prefix would seem to be missing.
        let watched =
            |view: &View| BTreeSet::from_iter(view.templates.values().flat_map(|it| template::watched(&it.spec)));
        let new = &watched(&view) - &watched(&self.view);
        view.local.unread.extend(new);
        Plans::of(&view, &self.node, leads, now).merged()
    }
}
