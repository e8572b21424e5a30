//! What a controller has still to do, for `regrow plan` and `regrow status`.

use super::capacity;
use regrow_model::machines::MachinePhase;
use regrow_model::plan::Rule;
use regrow_model::{Held, Kind, Name, Ref, Time, View};
use std::cmp::Ordering;
use std::collections::BTreeSet;

/// A line for each group whose machines differ from its spec.
pub(super) fn pending(view: &View, now: Time) -> impl Iterator<Item = Held> {
    let names: BTreeSet<&Name> = view.machine_groups.keys().chain(view.machine_states.keys()).collect();
    names.into_iter().filter_map(move |name| of_group(view, name, now))
}

fn of_group(view: &View, name: &Name, now: Time) -> Option<Held> {
    let (wanted, state) = (view.machine_groups.get(name), view.machine_states.get(name));
    let count = match (wanted.map(|wanted| &wanted.spec), state) {
        (Some(spec), Some(state)) if state.spec() == spec => {
            capacity::wanted_with_hints(state, &capacity::kept(state, now), now)
        }
        (Some(spec), _) if spec.capacity.target > 0 => (spec.capacity.target + spec.capacity.spare) as usize,
        _ => 0,
    };
    let machines =
        || state.iter().flat_map(|state| state.machines.values()).filter(|it| it.phase == MachinePhase::Serving);
    let has_failed = |version: &_| state.is_some_and(|state| state.version == *version && state.failure.is_some());
    let version = wanted.map(|wanted| wanted.version()).filter(|version| !has_failed(version));
    let old = machines().filter(|machine| version.is_some_and(|version| machine.version != version)).count();
    let serving = machines().count();
    let (what, why) = match serving.cmp(&count) {
        Ordering::Less => {
            (format!("launch {} of {count} machines", count - serving), "they serve when they have booted")
        }
        _ if old > 0 => (format!("replace {old} of {serving} machines"), "each waits until its replacement serves"),
        Ordering::Greater => (format!("terminate {} of {serving} machines", serving - count), "each is drained first"),
        Ordering::Equal => return None,
    };
    let pause = view.pause.as_ref().filter(|pause| serving >= count && pause.until.is_none_or(|until| until > now));
    let (rule, why) = pause.map_or((Rule::After, why.to_owned()), |pause| {
        (Rule::Pause, format!("planned changes are paused: {}", pause.why))
    });
    Some(Held { object: Ref::new(Kind::Group, name), what, rule, why, until: None })
}
