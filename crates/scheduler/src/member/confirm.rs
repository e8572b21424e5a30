//! What the leader does: a node that gossip calls gone is dead when its lease has ended too.

use super::FailedShare;
use super::withdrawal::{FRESH, leftovers, object, serving, withdraw};
use regrow_model::event::{Draft, EventKind};
use regrow_model::key::{Change, Key, Record};
use regrow_model::observed::Member;
use regrow_model::plan::{Held, Rule};
use regrow_model::{Entry, InstanceId, Name, Plan, Standing, Time, View};
use regrow_plan::record;
use regrow_text::counted;

/// What the leader should record of nodes that are gone.
pub fn confirm(view: &View, now: Time) -> Plan {
    let mut plan = Plan::default();
    let mut doubt = None;
    for (name, member) in view.members.iter().filter(|(_, member)| member.standing != Standing::Alive) {
        let doubt = doubt.get_or_insert_with(|| FailedShare::of(view, now));
        step(view, name, member, doubt, now, &mut plan);
    }
    if let Some(until) = doubt.and_then(|doubt| doubt.until) {
        plan.recheck(until);
    }
    plan
}

fn step(view: &View, name: &Name, member: &Entry<Member>, doubt: &FailedShare, now: Time, plan: &mut Plan) {
    let peer = view.local.peers.by_name.get(name).filter(|_| !member.worker);
    let seen = peer.is_some_and(|peer| peer.standing == Standing::Alive);
    let leased = view.nodes.contains_key(name);
    let failed = member.standing == Standing::Failed;
    let instances = view.assignments.ids_on(name).len();
    // Data and what belongs to the node stay.
    let moves = |id: &InstanceId| {
        let group = view.groups.get(&id.group).map(|group| &group.spec);
        group.is_none_or(|group| !group.has_data() && group.placement.per_node.is_none())
    };
    let moving = view.assignments.ids_on(name).filter(|id| moves(id)).count();
    let mut hold = |what: String, rule, why| {
        plan.held.push(Held { object: object(name), what, rule, why, until: None });
    };
    let replace = || format!("replace {} of {name}", counted(instances, "instance"));
    let gone = failed || !leased && member.confirmed.is_some();
    if gone && !seen && !view.is_restarting(name) && serving(view, name).next().is_some() {
        match doubt.why() {
            Some(why) => hold(format!("take the endpoints of {name} out of rotation"), Rule::Freeze, why),
            None => {
                let mut changes = Vec::new();
                withdraw(view, name, &member.cause, now, &mut changes);
                let why = format!("{name} has failed, and some of its endpoints are still in rotation");
                plan.actions.push(record(object(name), changes, why, &member.cause));
            }
        }
        return;
    }
    let forgotten =
        peer.is_none() && instances == 0 && !leased && (member.worker || !view.local.peers.by_name.is_empty());
    let due = member.since.after(FRESH);
    if forgotten && (member.confirmed.is_some() || !member.agent) {
        if due > now {
            return plan.recheck(due);
        }
        let mut changes = vec![Change::Delete(Key::Member(name.clone()))];
        // A node that was drained is still drained if it ever returns, and a worker has its tags.
        let is_goal = |key: &Key| matches!(key, Key::DesiredNode(_) | Key::DesiredWorker(_));
        changes.extend(leftovers(view, name).into_iter().filter(|key| !is_goal(key)).map(Change::Delete));
        let why = format!("{name} left long ago, and gossip no longer knows it");
        plan.actions.push(record(object(name), changes, why, &member.cause));
        return;
    }
    if leased || seen || !member.agent {
        if failed && leased && instances > 0 {
            let why = format!("{}, but its lease in the store is still valid; both are needed", first_source(member));
            hold(replace(), Rule::SecondSource, why);
        }
        return;
    }
    if member.confirmed.is_none() {
        if failed && peer.is_some_and(|peer| peer.quarantined) {
            let why = format!(
                "it fails and returns repeatedly, so it is in quarantine (`regrow serf force-leave {name}` removes it)"
            );
            return hold(replace(), Rule::Quarantine, why);
        }
        if let Some(why) = doubt.why() {
            return hold(replace(), Rule::Freeze, why);
        }
        let next = Member { confirmed: Some(now), ..Member::clone(member) };
        let changes = vec![Change::Put(Record::Member(name.clone(), Box::new(next)))];
        let follows = if moving > 0 { format!("; replacing {}", counted(moving, "instance")) } else { String::new() };
        let message = format!("failed: {}, and its lease in the store has ended{follows}", first_source(member));
        let mut planned = record(object(name), changes, format!("{name} is {message}"), &member.cause);
        // A node that has left with nothing to replace is no failure: retired machines do that all the time.
        if failed || moving > 0 {
            planned.events.push(Draft::new(EventKind::NodeDead, object(name), message, &member.cause));
        }
        // It may be back in this moment.
        planned.given.push(Key::Node(name.clone()));
        plan.actions.push(planned);
    }
}

fn first_source(member: &Member) -> &'static str {
    match (member.worker, member.standing == Standing::Failed) {
        (false, true) => "gossip reports it as failed",
        (false, false) => "it has left gossip",
        (true, true) => "it does not answer",
        (true, false) => "it has left",
    }
}
