//! Turns the spec of an app into that of a copy, which runs beside the app with its own domains.
//! `regrow_spec::names` gives it its own names and secrets.
//!
//! Relative data is separate already, because each deploy has its own folder. What cannot be separated is refused.

mod domains;
mod outside;
mod overlap;
#[cfg(test)]
mod tests;

use crate::decide::error::SourceError;
use regrow_model::Domain;
use regrow_model::app::{CopyFiles, Tree, TreeEntry, WantedApp};
use regrow_model::spec::{EnvironmentValue, Spec};
use std::collections::{BTreeMap, BTreeSet};

/// `original`: the spec without the keys of `copies`; `spec`: with them; `named`: their paths.
/// `default`: the copy's name below `apps_domain`.
pub(super) fn make(
    wanted: &WantedApp,
    default: Option<&Domain>,
    original: &Spec,
    named: &BTreeSet<String>,
    spec: &mut Spec,
    tree: &mut Tree,
) -> Result<(), SourceError> {
    let Some((name, stage)) = wanted.copy().zip(wanted.stage()) else { return Ok(()) };
    let refuse = |overlap| SourceError::Overlap { overlap, stage: stage.to_owned() };
    overlap::check(original, spec).map_err(refuse)?;
    outside::check(original, spec, named).map_err(refuse)?;
    let files = CopyFiles { stage: stage.to_owned(), inherited: spec.inherited_files.clone() };
    overlap::check_secret_mounts(spec, tree, &files).map_err(refuse)?;
    // The settings of the deploy have chosen the encrypted ones.
    tree.entries.retain(|path, entry| matches!(entry, TreeEntry::Encrypted { .. }) || !files.withholds(path));
    spec.schedules.retain(|name, _| named.contains(&format!("schedules.{name}")));
    let given = match default {
        Some(default) if wanted.domain().is_empty() && domains::may_take(original, spec, default) => {
            std::slice::from_ref(default)
        }
        Some(_) | None => wanted.domain(),
    };
    domains::replace(original, spec, given)?;
    let domain = given.first().map(|domain| ("REGROW_DOMAIN", domain.to_string()));
    let variables = domain.into_iter().chain([("REGROW_COPY", name.to_string())]);
    let variables: BTreeMap<_, _> =
        variables.map(|(name, text)| (name.to_owned(), EnvironmentValue::Text(text))).collect();
    spec.groups.values_mut().for_each(|group| group.environment.extend(variables.clone()));
    spec.jobs.values_mut().for_each(|job| job.add_variables(&variables));
    Ok(())
}
