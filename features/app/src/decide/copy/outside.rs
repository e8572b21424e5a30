//! Finds the servers outside an app that its copy would call too, although `copies` does not name them.

use crate::decide::error::Overlap;
use regrow_model::spec::{LinkVariable, Provider, Spec};
use regrow_model::{Kind, Name, Ref};
use std::collections::BTreeSet;

const OWN_HOST: [&str; 4] = ["localhost", "127.0.0.1", "[::1]", "0.0.0.0"];

/// `named`: the paths of the keys in the copy's entry of `copies`.
pub(super) fn check(original: &Spec, copy: &Spec, named: &BTreeSet<String>) -> Result<(), Overlap> {
    if let Some(name) = called_services(copy).find(|name| copy.external.iter().any(|other| other == name.as_str()))
        && !named.contains("external")
    {
        return Err(Overlap::External(name));
    }
    let is_named = |section: &str, object: &Name, variable: &str| {
        named.contains(&format!("environment.{variable}"))
            || named.contains(&format!("{section}.{object}.environment.{variable}"))
    };
    for (name, group) in &copy.groups {
        let has_own_host = group.provider == Provider::Docker && !group.is_on_host_network();
        for (variable, text) in group.text_variables() {
            let of_app = original.groups.get(name).and_then(|group| group.environment.get(variable));
            let is_inherited = of_app == group.environment.get(variable) && !is_named("groups", name, variable);
            if is_inherited && hosts(variable, text).any(|host| is_outside(copy, host, has_own_host)) {
                return Err(Overlap::Outside { variable: variable.clone(), object: Ref::new(Kind::Group, name) });
            }
        }
    }
    for (name, job) in &copy.jobs {
        for (variable, text) in &job.environment {
            let of_app = original.jobs.get(name).and_then(|job| job.environment.get(variable));
            let is_inherited = of_app == Some(text) && !is_named("jobs", name, variable);
            if is_inherited && hosts(variable, text).any(|host| is_outside(copy, host, false)) {
                return Err(Overlap::Outside { variable: variable.clone(), object: Ref::new(Kind::Job, name) });
            }
        }
    }
    Ok(())
}

fn called_services(spec: &Spec) -> impl Iterator<Item = Name> {
    let of_groups = spec.groups.values().flat_map(|group| group.link_variables());
    let links = of_groups.chain(spec.jobs.values().flat_map(|job| job.link_variables()));
    let linked = links.map(|link| match link {
        LinkVariable::Service(name) | LinkVariable::Members(name) => name,
        LinkVariable::Instance(id) => id.group,
    });
    linked.chain(spec.routes.values().filter_map(|route| route.service.clone()))
}

/// Each with its port: those of the URLs in a value, or the whole value of a variable such as `SMTP_HOST`.
fn hosts<'a>(variable: &str, text: &'a str) -> impl Iterator<Item = &'a str> {
    let is_host = (variable.ends_with("_HOST") || variable == "PGHOST") && !text.contains('/');
    let authorities = text.split("://").skip(1).filter_map(|rest| rest.split(['/', '?', ' ']).next());
    authorities.filter_map(|authority| authority.rsplit('@').next()).chain(is_host.then_some(text))
}

/// `has_own_host`: `localhost` is the caller's container, and not its node.
fn is_outside(spec: &Spec, address: &str, has_own_host: bool) -> bool {
    let host = address.rsplit_once(':').filter(|_| !address.ends_with(']')).map_or(address, |(host, _)| host);
    let is_own_port = OWN_HOST.contains(&host) && (has_own_host || address.ends_with("${PORT}"));
    let is_group =
        spec.groups.iter().any(|(name, group)| name.as_str() == host || group.aliases.iter().any(|it| it == host));
    !(host.is_empty() || host.contains("${") || is_own_port || is_group)
}
