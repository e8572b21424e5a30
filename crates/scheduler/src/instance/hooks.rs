//! Jobs that accompany an instance's life: `on_boot`, `switchover` and `before_stop` of its group.
//!
//! Who carries runs out asks [`wanted`] what is to be run, and tells by [`hooked`] how it ended. A life begins with its boot
//! in the record if its group had a hook then, so a hook that is added later boots nothing that runs already.

use super::outcome::recorded;
use super::stop::down;
use crate::lifecycle::target::Target;
use crate::roster::{Member, Roster};
use regrow_model::desired::{self, Goal};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Record};
use regrow_model::observed::{GoodGroup, HookState, Instance, Moment, Phase, WorldError, WorldErrorKind};
use regrow_model::spec::command::expand;
use regrow_model::spec::{Hook, Hooks};
use regrow_model::{CauseId, InstanceId, Name, Planned, Recorded, Ref, Time, View};
use regrow_plan::record;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A run that an instance's life wants now.
#[derive(Clone, Debug, PartialEq)]
pub struct Wanted {
    /// The slot.
    pub instance: InstanceId,
    /// The life.
    pub incarnation: u64,
    /// When in it.
    pub moment: Moment,
    /// The job.
    pub job: Name,
    /// The job as an earlier version of the group had it; `None`: as the spec has it now.
    pub earlier: Option<desired::Job>,
    /// What it is given.
    pub parameters: BTreeMap<String, Value>,
    /// Too late after that.
    pub until: Time,
    /// The chain that it belongs to.
    pub cause: CauseId,
}

impl Wanted {
    /// The same for each asking, and of this life alone, also when its slot was removed and is there again: a run with
    /// it is submitted once.
    pub fn key(&self) -> String {
        format!("hook/{}/{}/{}/{}", self.instance, self.incarnation, self.moment.as_str(), self.cause)
    }
}

/// How a run ended that an instance's life had wanted.
#[derive(Clone, Copy, Debug)]
pub struct Hooked<'a> {
    /// When in it.
    pub moment: Moment,
    /// Whether it succeeded.
    pub succeeded: bool,
    /// Which run, and why it failed; for people.
    pub why: &'a str,
}

/// The runs that instances of a node want now.
pub fn wanted(view: &View, node: &Name) -> Vec<Wanted> {
    if !has_hooks(view) {
        return Vec::new();
    }
    let roster = Roster::around(view, node);
    let members = roster.groups().flat_map(|(_, members)| members.iter());
    members.filter(|member| member.assignment.node == *node).filter_map(|member| of_member(view, member)).collect()
}

/// The runs that instances on workers want now. The leader submits them, because workers have no access to the queue.
pub fn wanted_on_workers(view: &View) -> Vec<Wanted> {
    let may_wait = |id: &InstanceId, assignment: &desired::Assignment| {
        assignment.goal != Goal::Run || view.instances.get(id).is_some_and(|it| it.is_booting())
    };
    let assignments = groups_with_hooks(view).flat_map(|group| view.assignments_of(group));
    let nodes: BTreeSet<&Name> =
        assignments.filter(|(id, it)| may_wait(id, it)).map(|(_, it)| &it.value.node).collect();
    nodes.into_iter().filter(|node| view.is_worker(node)).flat_map(|node| wanted(view, node)).collect()
}

/// Whether any group has a hook. It reads [`View::groups`] and [`View::group_status`].
pub fn has_hooks(view: &View) -> bool {
    groups_with_hooks(view).next().is_some()
}

/// The groups whose newest or last good version has a hook. A name can come twice.
fn groups_with_hooks(view: &View) -> impl Iterator<Item = &Name> {
    let good = view.group_status.iter().filter_map(|(name, status)| Some((name, &status.good.as_ref()?.group)));
    let versions = view.groups.iter().map(|(name, group)| (name, &**group)).chain(good);
    versions.filter(|(_, group)| group.spec.hooks.all().next().is_some()).map(|(name, _)| name)
}

fn of_member(view: &View, member: &Member<'_>) -> Option<Wanted> {
    let life = member.life().filter(|life| life.phase == Phase::Running)?;
    let (moment, hook, until, cause) = match member.assignment.goal {
        Goal::Run if life.is_booting() => {
            let hook = hook(view, member, Moment::OnBoot)?;
            (Moment::OnBoot, hook, life.since.after(hook.within.0), &life.cause)
        }
        Goal::Drain if member.assignment.successor.is_some() && !life.hooks.contains_key(&Moment::Switchover) => {
            let hook = hook(view, member, Moment::Switchover)?;
            (Moment::Switchover, hook, member.assignment.at.after(hook.within.0), &member.assignment.cause)
        }
        Goal::Stop => {
            let hook = hook(view, member, Moment::BeforeStop)?;
            (Moment::BeforeStop, hook, stops_at(view, member)?, &member.assignment.cause)
        }
        Goal::Run | Goal::Drain => return None,
    };
    let parameters = given(view, hook, member);
    let (instance, incarnation, job) = (member.id.clone(), life.incarnation, hook.job.clone());
    let earlier = earlier_version(view, member, moment).and_then(|good| good.jobs.get(&job)).cloned();
    Some(Wanted { instance, incarnation, moment, job, earlier, parameters, until, cause: cause.clone() })
}

/// The texts of a hook with what is known of the instance in them. The spec's rules let no other name in.
fn given(view: &View, hook: &Hook, member: &Member<'_>) -> BTreeMap<String, Value> {
    let mut known = vec![
        ("INSTANCE", member.id.to_string()),
        ("GROUP", member.id.group.to_string()),
        ("SLOT", member.id.slot.to_string()),
        ("NODE", member.assignment.node.to_string()),
        ("ADDRESS", member.assignment.address.clone()),
        ("PORT", member.assignment.port.to_string()),
    ];
    if let Some((id, successor)) =
        member.assignment.successor.as_ref().and_then(|id| view.assignments.get_key_value(id))
    {
        known.extend([
            ("SUCCESSOR", id.to_string()),
            ("SUCCESSOR_ADDRESS", successor.address.clone()),
            ("SUCCESSOR_PORT", successor.port.to_string()),
        ]);
    }
    let lookup = |name: &str| known.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str());
    let one = |value: &Value| match value {
        Value::String(text) => Value::String(expand(text, lookup).unwrap_or_else(|_| text.clone())),
        other => other.clone(),
    };
    hook.parameters.iter().map(|(name, value)| (name.clone(), one(value))).collect()
}

/// A boot that the spec does not ask for any more is over.
pub(super) fn moot(view: &View, member: &Member<'_>, now: Time) -> Option<Planned> {
    let life = member.life().filter(|life| life.is_booting())?;
    if hook(view, member, Moment::OnBoot).is_some() {
        return None;
    }
    let mut next = Instance { since: now, ..Instance::clone(life) };
    next.hooks.insert(Moment::OnBoot, HookState::Succeeded);
    let changes = vec![Change::Put(Record::Instance(member.id.clone(), Box::new(next)))];
    let why = format!("{} no longer has an on_boot job", member.id);
    Some(record(Ref::instance(member.id), changes, why, &life.cause))
}

/// When a life that is to stop is told so although its job has not ended; `None`: at once.
pub(super) fn stops_at(view: &View, member: &Member<'_>) -> Option<Time> {
    let life = member.life()?;
    let hook = hook(view, member, Moment::BeforeStop)?;
    let waits = life.hooks.get(&Moment::BeforeStop).is_none_or(|state| *state == HookState::Waits);
    waits.then(|| member.assignment.at.after(hook.within.0))
}

/// An instance's hook: as the newest spec says, for a removed group or an earlier version as the last good one said.
pub(crate) fn hook<'a>(view: &'a View, member: &Member<'_>, moment: Moment) -> Option<&'a Hook> {
    let group = &member.id.group;
    let newest = view.groups.get(group).filter(|_| earlier_version(view, member, moment).is_none());
    let good = || Some(&view.group_status.get(group)?.good.as_ref()?.group);
    let Hooks { on_boot, switchover, before_stop } = &newest.map(|group| &*group.value).or_else(good)?.spec.hooks;
    match moment {
        Moment::OnBoot => on_boot.as_ref(),
        Moment::Switchover => switchover.as_ref(),
        Moment::BeforeStop => before_stop.as_ref(),
    }
}

/// The last good version, if an instance of it must not use the newest spec's hook. That hook boots the newest version
/// only. It also stops the instances that an update replaces, unless the update was rolled back.
fn earlier_version<'a>(view: &'a View, member: &Member<'_>, moment: Moment) -> Option<&'a GoodGroup> {
    let (wanted, status) = (view.groups.get(&member.id.group)?, view.group_status.get(&member.id.group)?);
    let good = status.good.as_ref().filter(|good| good.version == member.assignment.version)?;
    let is_earlier = match moment {
        Moment::OnBoot => wanted.version() != good.version,
        Moment::Switchover | Moment::BeforeStop => Target::of(wanted, Some(status)).is_rollback(),
    };
    is_earlier.then_some(good)
}

/// What the end of a run changes that an instance's life had wanted. Nothing when it is about another life, or is known.
pub fn hooked(view: &View, node: &Name, id: &InstanceId, incarnation: u64, hooked: Hooked<'_>, now: Time) -> Recorded {
    let mut changed = Recorded::default();
    let node = view.instances.get(id).map(|seen| &seen.node).filter(|node| view.is_worker(node)).unwrap_or(node);
    let Some(seen) = recorded(view, node, id, incarnation).filter(|seen| seen.phase == Phase::Running) else {
        return changed;
    };
    let known = seen.hooks.get(&hooked.moment);
    if matches!(known, Some(HookState::Succeeded | HookState::Failed)) {
        return changed;
    }
    let state = if hooked.succeeded { HookState::Succeeded } else { HookState::Failed };
    let mut next = Instance { hooks: seen.hooks.clone(), ..seen.clone() };
    next.hooks.insert(hooked.moment, state);
    if hooked.moment == Moment::OnBoot {
        next.since = now;
    }
    let word = if hooked.succeeded { "succeeded" } else { "failed" };
    let message = format!("{} {word}: {}", hooked.moment.as_str(), hooked.why);
    if hooked.moment == Moment::OnBoot && !hooked.succeeded {
        next.phase = Phase::Stopping;
        next.error = Some(WorldError { kind: WorldErrorKind::Other, text: message.clone() });
        down(view, id, incarnation, &seen.cause, now, &mut changed.changes);
    }
    changed.changes.push(Change::Put(Record::Instance(id.clone(), Box::new(next))));
    // Nothing else reports a primary that stops without a successor.
    let is_incident = hooked.moment == Moment::Switchover && !hooked.succeeded;
    let kind = if is_incident { EventKind::Failing } else { EventKind::Hooked };
    let stop = view.assignments.get(id).filter(|_| hooked.moment == Moment::Switchover);
    let cause = stop.map_or(&seen.cause, |assignment| &assignment.cause);
    changed.events.push(Draft::new(kind, Ref::instance(id), message, cause));
    changed
}
