//! Objects with a record that this agent does not understand are left alone: see [`View::left_alone`].

use regrow_model::plan::{Held, Rule};
use regrow_model::{Plan, Ref, View};

/// Why an object is not changed, if it is left alone.
pub fn held(view: &View, object: &Ref) -> Option<Held> {
    let (key, unknown) = view.left_alone(object)?;
    let (what, why) = (format!("change {object}"), format!("the record {key} is not understood: {}", unknown.why()));
    Some(Held { object: object.clone(), what, rule: Rule::UnknownRecord, why, until: None })
}

/// A plan without its actions for such objects.
pub fn spare(view: &View, mut plan: Plan) -> Plan {
    plan.actions.retain(|planned| {
        let held = held(view, &planned.object);
        let is_free = held.is_none();
        plan.held.extend(held);
        is_free
    });
    plan
}
