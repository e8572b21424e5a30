//! Dry runs of a spec or a command. The caller chooses their cost, so they work on a copy of the view, outside the loop.

use super::Command;
use super::machine::Plans;
use crate::apply::{self, Difference, OrderError, Resolved};
use crate::features::template;
use regrow_model::key::{Change, Record};
use regrow_model::{CauseId, Name, Plan, Recorded, Revision, Time, View};
use std::collections::BTreeSet;

/// Most new or changed templates that a preview renders. The others are among its differences, without a first step.
const TEMPLATES_MAX: usize = 20;

/// A copy of a reconciler's view.
#[derive(Clone, Debug)]
pub struct Preview {
    pub(super) view: View,
    pub(super) node: Name,
    pub(super) leads: bool,
}

impl Preview {
    /// The differences that a spec would make, and the first actions after it.
    pub fn of_spec(&self, resolved: &Resolved, now: Time) -> Result<(Vec<Difference>, Plan), OrderError> {
        apply::check(&self.view, resolved)?;
        let applied = apply::apply(&self.view, resolved, &CauseId::new(now, 0), now);
        apply::supported(&self.view, &applied.recorded)?;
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
        let (revision, mut templates) = (Revision(view.revision.0 + 1), 0);
        for change in recorded.changes {
            templates += usize::from(matches!(change, Change::Put(Record::DesiredTemplate(..))));
            match change {
                Change::Put(Record::DesiredTemplate(..)) if templates > TEMPLATES_MAX => {}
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
