//! Changes by hand: objects and files that differ from the deployed commit.

use super::deploy::Deploy;
use super::edit::Edit;
use super::rollout::summary;
use regrow_model::event::EventKind;
use regrow_model::spec::DriftPolicy;
use regrow_model::{Definition, Ref, Time};
use regrow_plan::{Applied, Difference, Verb};
use std::collections::BTreeSet;

/// Edited files that are named.
const FILES_MAX: usize = 10;

/// Reports new drift, and reverts each change when its time is over.
pub(super) fn follow(edit: &mut Edit<'_>) {
    let Edit { deploy, now, .. } = *edit;
    let known = &deploy.state.drift;
    let is_active = deploy.state.paused.is_none() && !edit.is_held();
    let reverting = deploy.wanted.git().filter(|git| git.drift == DriftPolicy::Revert && is_active);
    let revert_after = reverting.map(|git| git.revert_after);
    let mut new = Vec::new();
    let mut due = Vec::new();
    edit.state.drift.clear();
    for difference in deploy.drift(now) {
        match known.get(&difference.object) {
            Some(since) if revert_after.is_some_and(|delay| edit.is_due(since.after(delay.0))) => due.push(difference),
            Some(since) => _ = edit.state.drift.insert(difference.object, *since),
            None => {
                edit.state.drift.insert(difference.object.clone(), now);
                new.push(difference);
            }
        }
    }
    if !new.is_empty() {
        let what_next = revert_after.map(|delay| format!(", to be reverted in {delay}")).unwrap_or_default();
        let files = if new[0].object == deploy.object() { "files of " } else { "" };
        edit.event(EventKind::Drifted, &format!("changed by hand{what_next}: {files}{}", summary(&new)));
    }
    if !due.is_empty() {
        edit.event(EventKind::Applied, &format!("reverted changes by hand: {}", summary(&due)));
        let mut objects: BTreeSet<Ref> = due.into_iter().map(|difference| difference.object).collect();
        edit.state.restores += u64::from(objects.remove(&deploy.object()));
        edit.add(deploy.write(&objects, deploy.current(), &edit.cause, now).recorded);
    }
    if edit.state.drift.is_empty() && !known.is_empty() {
        edit.event(EventKind::DriftEnded, "the cluster matches the commit again");
    }
}

impl<'a> Deploy<'a> {
    /// What reverting all changes by hand would do. Edited files are a difference of the deploy itself.
    pub fn drift(self, now: Time) -> Vec<Difference> {
        let release = self.applied();
        let stopped = self.stopped().collect::<BTreeSet<_>>();
        let mut applied = Applied::default();
        for (object, released) in release.objects.iter().filter(|(object, _)| !stopped.contains(object)) {
            applied.define(self.view, object, &self.sized(object, &released.definition), &self.wanted.cause, now);
        }
        let checkouts = self.checkouts().filter(|(_, checkout)| checkout.restores == self.state.restores);
        let edited = checkouts
            .flat_map(|(node, checkout)| checkout.edited.iter().map(move |path| format!("edited on {node}: ./{path}")));
        let fields: Vec<String> = edited.take(FILES_MAX).collect();
        if !fields.is_empty() {
            applied.differences.push(Difference::new(self.object(), Verb::Update, fields));
        }
        applied.differences
    }

    /// The groups that were scaled to 0 by hand. That is no drift: somebody has a reason to keep them down.
    pub(super) fn stopped(self) -> impl Iterator<Item = &'a Ref> {
        self.applied().objects.iter().filter_map(move |(object, released)| {
            let Definition::Group { spec, .. } = &released.definition else { return None };
            let should_run = spec.size > 0 && spec.placement.per_node.is_none();
            (should_run && self.view.groups.get(&object.name)?.spec.size == 0).then_some(object)
        })
    }
}
