//! Commands and records that this agent does not understand. A spec replaces them; every other command is refused.

use super::error::OrderError;
use regrow_model::key::Record;
use regrow_model::{Key, Kind, Recorded, Ref, View};
use regrow_plan::{Applied, Difference, Verb};

/// Refuses to write such a record, because what is not understood in it would be lost.
pub(crate) fn understood(view: &View, recorded: &Recorded) -> Result<(), OrderError> {
    let mut keys = recorded.changes.iter().map(|change| change.key());
    match keys.find_map(|key| view.unknown.get_key_value(&key)) {
        Some((key, unknown)) => Err(OrderError::UnknownRecord { key: key.to_string(), why: unknown.why() }),
        None => Ok(()),
    }
}

/// Writes those objects of a spec again that only seem to be as the spec says. `has`: whether the spec has an object.
pub(super) fn replace(view: &View, has: impl Fn(&Ref) -> bool, applied: &mut Applied) {
    for key in view.unknown.keys() {
        let is_written = applied.recorded.changes.iter().any(|change| change.key() == *key);
        if let Some((object, record)) = known_part(view, key).filter(|(object, _)| !is_written && has(object)) {
            applied.put(Difference::new(object, Verb::Update, Vec::new()), record);
        }
    }
}

fn known_part(view: &View, key: &Key) -> Option<(Ref, Record)> {
    macro_rules! of {
        ($kind:ident, $record:ident, $field:ident, $name:ident) => {
            (
                Ref::new(Kind::$kind, $name),
                Record::$record($name.clone(), (*view.$field.get($name)?.value).clone().into()),
            )
        };
    }
    Some(match key {
        Key::Cluster => {
            let cluster = view.cluster.as_deref()?;
            (Ref::new(Kind::Cluster, &cluster.name), Record::Cluster(cluster.clone().into()))
        }
        Key::DesiredService(name) => {
            (Ref::new(Kind::Service, name), Record::DesiredService(name.clone(), (**view.services.get(name)?).clone()))
        }
        Key::DesiredGroup(name) => of!(Group, DesiredGroup, groups, name),
        Key::DesiredMachines(name) => of!(Group, DesiredMachines, machine_groups, name),
        Key::DesiredTemplate(name) => of!(Template, DesiredTemplate, templates, name),
        Key::DesiredRoute(name) => of!(Route, DesiredRoute, routes, name),
        Key::DesiredJob(name) => of!(Job, DesiredJob, jobs, name),
        Key::DesiredSchedule(name) => of!(Schedule, DesiredSchedule, schedules, name),
        Key::DesiredApp(name) => of!(Deploy, DesiredApp, apps, name),
        _ => return None,
    })
}
