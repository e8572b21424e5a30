//! Turns the commands of users into records: apply, restart, pause, resume, halt.
//!
//! Each is a function of the view and the request; it returns the writes and events of one transaction, or a refusal that
//! changes nothing.

mod cluster;
mod error;
mod move_instance;
mod order;
mod ports;
mod protection;
mod resolve;
mod store;
#[cfg(test)]
mod tests;
mod unknown;
mod user;

pub use error::OrderError;
pub use move_instance::move_instance;
pub use order::{halt, pause, restart, resume};
pub use protection::DroppedProtections;

pub use resolve::{ResolveErrors, SizeLimit, resolve, resolve_within, with_sources};
pub use store::{Replication, change_members, end_replication, members, replicate};
pub(crate) use unknown::understood;

use regrow_app_planner as app;
use regrow_model::app::{owner, stays};
use regrow_model::event::{Draft, EventKind};
use regrow_model::format::{self, UnfinishedUpgrade};
use regrow_model::key::{Change, Record};
use regrow_model::process::UNPRIVILEGED_USER;
use regrow_model::{CauseId, Definition, Key, Kind, Recorded, Ref, Time, View};
use regrow_plan::{Applied, Difference, Resolved};
use regrow_proxy_planner as route;
use regrow_scheduler::{data, network, secret};

/// Refuses a spec of another cluster than the one that is there, unless it was said that it may take its place: what the
/// other spec does not name would be removed, and that is everything. The same goes for the spec of an app.
pub fn same_cluster(view: &View, resolved: &Resolved) -> Result<(), OrderError> {
    if let Some(app) = &resolved.spec.app {
        return Err(app::AppError::AppApplied(app.clone()).into());
    }
    let wanted = &resolved.spec.cluster;
    match &view.cluster {
        Some(there) if there.name != *wanted && resolved.replace_cluster.as_ref() != Some(&there.name) => {
            Err(OrderError::OtherCluster { cluster: there.name.clone(), wanted: wanted.clone() })
        }
        _ => Ok(()),
    }
}

/// Refuses a spec that does not fit the deploys, routes, network and secrets of the cluster.
pub fn check(view: &View, resolved: &Resolved) -> Result<(), OrderError> {
    app::settings::check(view, resolved)?;
    user::check(view, resolved)?;
    ports::check(view, resolved)?;
    route::check_spec(view, resolved)?;
    network::check_spec(view, resolved)?;
    Ok(secret::check(view, resolved)?)
}

/// Refuses the changes that must wait for the end of an upgrade.
///
/// A removed app would leave its data without the app's names, and the previous release lacks the unprivileged user
/// and `public`.
pub(crate) fn fits_format(view: &View, recorded: &Recorded) -> Result<(), UnfinishedUpgrade> {
    let is_unknown = |user: &Option<String>| user.as_deref() == Some(UNPRIVILEGED_USER) && format::has_old_agent(view);
    let must_wait = |change: &Change| match change {
        Change::Delete(Key::DesiredApp(_)) => true,
        Change::Put(Record::DesiredGroup(_, group)) => {
            is_unknown(&group.spec.user) || group.spec.public.is_some() && format::has_old_agent(view)
        }
        Change::Put(Record::Cluster(cluster)) => cluster.scripts.values().any(|scripts| is_unknown(&scripts.user)),
        _ => false,
    };
    if recorded.changes.iter().any(must_wait) { format::require_current(view) } else { Ok(()) }
}

/// Refuses a plan that ends a protection of the cluster.
pub fn keeps_protections(differences: &[Difference]) -> Result<(), DroppedProtections> {
    let dropped = Vec::from_iter(differences.iter().flat_map(|difference| difference.dropped_protections.clone()));
    if dropped.is_empty() { Ok(()) } else { Err(DroppedProtections(dropped)) }
}

/// Refuses a spec that would start an instance without its data, unless that is confirmed. To replace the cluster confirms it.
pub(crate) fn keeps_data(view: &View, resolved: &Resolved, applied: &Applied) -> Result<(), OrderError> {
    let replaces_cluster = view.cluster.as_ref().is_some_and(|cluster| cluster.name != resolved.spec.cluster);
    if resolved.orphan_data || replaces_cluster {
        return Ok(());
    }
    Ok(regrow_plan::Unconfirmed::check(&applied.differences).map_err(data::DataError::Unconfirmed)?)
}

/// Makes the desired half of the store say what the spec says. What neither the spec nor one of its deploys has is removed.
pub fn apply(view: &View, resolved: &Resolved, cause: &CauseId, now: Time) -> Applied {
    let name = &resolved.spec.cluster;
    let mut applied = Applied::default();
    cluster::apply(view, resolved, network::resolve(view, &resolved.spec.network), cause, now, &mut applied);
    let mut definitions = resolved.definitions();
    for (object, definition) in &mut definitions {
        match definition {
            Definition::Route(route) => route.apply_defaults(),
            Definition::Group { spec, .. } => {
                user::of_group(view, resolved, &object.name, spec);
                ports::of_group(view, resolved, &object.name, spec);
            }
            _ => {}
        }
        regrow_plan::keep_folder(view, &object.name, definition);
        applied.define(view, object, definition, cause, now);
    }
    let is_deployed = |object: &Ref| owner(view, object).is_some_and(|it| stays(view, &resolved.spec, it));
    for object in view.defined().filter(|object| !definitions.contains_key(object) && !is_deployed(object)) {
        applied.undefine(view, &object, cause);
    }
    app::settings::apply(view, resolved, cause, now, &mut applied);
    let is_in_spec = |object: &Ref| match object.kind {
        Kind::Cluster => true,
        Kind::Deploy => resolved.spec.deploy.contains_key(&object.name),
        _ => definitions.contains_key(object),
    };
    unknown::replace(view, is_in_spec, &mut applied);
    data::follow(view, &mut applied, cause);
    applied.differences.sort_by_key(|difference| difference.object.kind);
    if !applied.differences.is_empty() {
        let count = applied.differences.len();
        let message = format!("spec applied, {count} {}", if count == 1 { "change" } else { "changes" });
        let object = Ref::new(Kind::Cluster, name);
        applied.recorded.events.insert(0, Draft::new(EventKind::Applied, object, message, cause));
    }
    applied
}
