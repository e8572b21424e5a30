//! Letting actions through.

use super::budget::SpentBudget;
use super::freeze::frozen;
use crate::member::FailedShare;
use crate::roster::Roster;
use regrow_model::key::{Change, Record};
use regrow_model::plan::{Disruption, Held, Rule};
use regrow_model::{Action, InstanceId, Name, Plan, Planned, Time, View, spec};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// Most disruptions that one plan lets through; the rest follow when these are recorded.
pub const DISRUPTIONS_PER_PLAN_MAX: usize = 128;

/// Lets through what the rules allow and moves the rest to [`Plan::held`]. What is let through carries the governor's
/// new record in its own transaction: with the intent, or among the changes of a record.
pub fn admit(view: &View, now: Time, plan: Plan) -> Plan {
    if view.halt.is_some() || plan.actions.iter().all(|planned| planned.disrupts.is_none()) {
        return plan;
    }
    let rules = view.cluster.as_ref().map(|cluster| cluster.governor.clone()).unwrap_or_default();
    let mut gate = Gate::of(view, &rules, now);
    let mut admitted = Plan { actions: Vec::new(), ..plan };
    for mut planned in plan.actions {
        let refusal = planned.disrupts.as_ref().and_then(|disruption| gate.refusal(disruption));
        match (refusal, &planned.disrupts) {
            (Some(refusal), _) => {
                if let Some(until) = refusal.until {
                    admitted.recheck(until);
                }
                admitted.held.push(Held {
                    object: planned.object,
                    what: planned.why,
                    rule: refusal.rule,
                    why: refusal.why,
                    until: refusal.until,
                });
            }
            (None, Some(disruption)) => {
                let payment = gate.spend(disruption);
                pay(&mut planned, payment);
                admitted.actions.push(planned);
            }
            (None, None) => admitted.actions.push(planned),
        }
    }
    admitted
}

/// Puts the governor's record into an action's own transaction.
fn pay(planned: &mut Planned, payment: Change) {
    match &mut planned.action {
        Action::Record { changes } => changes.push(payment),
        _ => planned.intent.push(payment),
    }
}

/// Why something may not happen now.
struct Refusal {
    rule: Rule,
    why: String,
    until: Option<Time>,
}

/// The state of the rules while a plan goes through.
struct Gate<'a> {
    view: &'a View,
    freeze: &'a spec::Freeze,
    budget: &'a spec::Budget,
    now: Time,
    paused: Option<(String, Option<Time>)>,
    /// Computed on demand, because it may count all endpoints.
    frozen: OnceCell<Option<String>>,
    /// Why so many nodes look dead that nothing at all is taken away.
    partitioned: Option<String>,
    /// Healthy instances of each group that are to go on, less what this plan takes away.
    healthy: BTreeMap<Name, BTreeSet<&'a InstanceId>>,
    /// Each group's disruptions of the window, with this plan's.
    spent: BTreeMap<Name, SpentBudget>,
    /// The disruptions of all groups, if they share the budget.
    shared: Option<SpentBudget>,
    admitted: usize,
}

impl<'a> Gate<'a> {
    fn of(view: &'a View, rules: &'a spec::Governor, now: Time) -> Gate<'a> {
        let pause = view.pause.as_ref().filter(|pause| pause.until.is_none_or(|until| until > now));
        let records = view.governor.values().map(|record| &**record);
        Gate {
            view,
            freeze: &rules.freeze,
            budget: &rules.budget,
            now,
            paused: pause.map(|pause| (pause.why.clone(), pause.until)),
            frozen: OnceCell::new(),
            partitioned: FailedShare::of(view, now).why(),
            healthy: BTreeMap::new(),
            spent: BTreeMap::new(),
            shared: rules.budget.is_shared().then(|| SpentBudget::of(records, &rules.budget, now)),
            admitted: 0,
        }
    }

    fn refusal(&mut self, disruption: &Disruption) -> Option<Refusal> {
        if let Some((why, until)) = &self.paused {
            return Some(Refusal { rule: Rule::Pause, why: format!("paused: {why}"), until: *until });
        }
        if let Some(why) = &self.partitioned {
            return Some(Refusal { rule: Rule::Freeze, why: why.clone(), until: None });
        }
        if disruption.destroys_alive
            && let Some(why) = self.frozen.get_or_init(|| frozen(self.view, self.freeze))
        {
            return Some(Refusal { rule: Rule::Freeze, why: why.clone(), until: None });
        }
        let floor = self.view.groups.get(&disruption.group).map_or(0, |group| group.spec.floor());
        let healthy = self.healthy(&disruption.group);
        if healthy.contains(&disruption.instance) && healthy.len() <= floor as usize {
            let why = format!(
                "{} instances of group {} are healthy, and at least {floor} must stay healthy",
                healthy.len(),
                disruption.group
            );
            return Some(Refusal { rule: Rule::MinHealthy, why, until: None });
        }
        let budget = self.budget;
        let until = match &self.shared {
            Some(spent) => spent.used_up_until(budget),
            None => self.spent(&disruption.group).used_up_until(budget),
        };
        if until.is_some() {
            let whose = if budget.is_shared() { "the cluster's" } else { "the" };
            let why = format!("{whose} budget of {} changes in {} is used up", budget.changes, budget.per);
            return Some(Refusal { rule: Rule::Budget, why, until });
        }
        if self.admitted >= DISRUPTIONS_PER_PLAN_MAX {
            let why = format!("{DISRUPTIONS_PER_PLAN_MAX} are changed at a time");
            return Some(Refusal { rule: Rule::Budget, why, until: None });
        }
        None
    }

    /// Returns the group's new record.
    fn spend(&mut self, disruption: &Disruption) -> Change {
        self.healthy(&disruption.group).remove(&disruption.instance);
        self.admitted += 1;
        let Gate { budget, now, .. } = *self;
        if let Some(shared) = &mut self.shared {
            shared.add(now);
        }
        let spent = self.spent(&disruption.group);
        spent.add(now);
        Change::Put(Record::Governor(disruption.group.clone(), spent.record(budget)))
    }

    fn spent(&mut self, group: &Name) -> &mut SpentBudget {
        let record = self.view.governor.get(group).map(|record| &**record);
        self.spent.entry(group.clone()).or_insert_with(|| SpentBudget::of(record, self.budget, self.now))
    }

    fn healthy(&mut self, group: &Name) -> &mut BTreeSet<&'a InstanceId> {
        self.healthy.entry(group.clone()).or_insert_with(|| {
            let roster = Roster::of_group(self.view, group);
            roster.members(group).iter().filter(|member| member.is_available()).map(|member| member.id).collect()
        })
    }
}
