//! Selects the hosts that a command names.

use crate::client::ssh::inventory;
use crate::decide::Target;
use crate::decide::hosts::{HOSTS_MAX, HostsError, expand};
use crate::decide::inventory::InventoryError;
use regrow_client::exit::{Code, Failure, say};
use regrow_client::target::Target as Agent;
use regrow_control::status::Status;
use regrow_model::observed::WorldErrorKind;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The hosts of all terms, without duplicates, in their order. Terms that begin with `!` exclude hosts.
pub(super) async fn hosts(terms: &[String], inventories: &[PathBuf], agent: &Agent) -> Result<Vec<Target>, Failure> {
    if !inventories.is_empty() {
        return some(of_inventories(terms, inventories)?, terms);
    }
    let mut status = None;
    let mut chosen: Vec<Target> = Vec::new();
    let mut left_out = BTreeSet::new();
    for term in terms.iter().flat_map(|terms| split(terms)) {
        let (out, term) = term.strip_prefix('!').map_or((false, term), |term| (true, term));
        let mut named = Vec::new();
        if let Some(path) = term.strip_prefix('@') {
            let text = regrow_text::read(Path::new(path)).map_err(Failure::usage)?;
            for (number, line) in text.lines().enumerate() {
                let line = line.split('#').next().unwrap_or_default().trim();
                if !line.is_empty() {
                    let place = |error| Failure::usage(format!("{path}: line {}: {error}", number + 1));
                    named.extend(expand(line).and_then(|hosts| targets(&hosts)).map_err(place)?);
                }
            }
        } else if let Some((kind, name)) = term.split_once('/') {
            if status.is_none() {
                status = Some(agent.client()?.get::<Status>("/api/status").await?);
            }
            named.extend(of_agent(status.as_ref(), kind, name)?);
        } else {
            named.extend(written(term)?);
        }
        if !out && chosen.len() + named.len() > HOSTS_MAX {
            return Err(Failure::usage(format!("more than {HOSTS_MAX} hosts are selected")));
        }
        if out {
            left_out.extend(named.into_iter().map(|target| target.name));
        } else {
            chosen.extend(named);
        }
    }
    let mut seen = BTreeSet::new();
    chosen.retain(|target| !left_out.contains(&target.name) && seen.insert(target.clone()));
    some(chosen, terms)
}

fn some(chosen: Vec<Target>, terms: &[String]) -> Result<Vec<Target>, Failure> {
    if chosen.is_empty() {
        return Err(Failure::new(Code::NotFound, format!("no host matches `{}`", terms.join(" "))));
    }
    Ok(chosen)
}

/// Terms are separated by commas outside brackets.
fn split(terms: &str) -> Vec<&str> {
    let mut depth = 0i32;
    let parts = terms.split(move |c| {
        depth += i32::from(c == '[') - i32::from(c == ']');
        c == ',' && depth == 0
    });
    parts.map(str::trim).filter(|part| !part.is_empty()).collect()
}

fn written(term: &str) -> Result<Vec<Target>, Failure> {
    expand(term).and_then(|hosts| targets(&hosts)).map_err(Failure::usage)
}

fn targets(hosts: &[String]) -> Result<Vec<Target>, HostsError> {
    hosts.iter().map(|host| Target::of(host)).collect()
}

/// The hosts that Ansible patterns select from inventories.
fn of_inventories(patterns: &[String], paths: &[PathBuf]) -> Result<Vec<Target>, Failure> {
    let inventory = inventory::read(paths).map_err(|error| match error.kind {
        WorldErrorKind::Refused => Failure::failed(error.text),
        _ => Failure::usage(error.text),
    })?;
    inventory.notes().iter().for_each(|note| say(format_args!("note: {note}")));
    let chosen = inventory.select(patterns).map_err(|error| match error {
        InventoryError::Wrong { .. } => Failure::usage(error),
        InventoryError::Unknown(_) | InventoryError::Pattern { .. } => Failure::new(Code::NotFound, error),
    })?;
    let with_password = chosen.iter().filter(|target| inventory.has_password(&target.name)).count();
    if with_password > 0 {
        say(format_args!(
            "note: `ansible_password` of {with_password} hosts is ignored: SSH passwords are not supported, use a key"
        ));
    }
    Ok(chosen)
}

/// Hosts from the agent's status: a node, or those where a service or group runs.
fn of_agent(status: Option<&Status>, kind: &str, name: &str) -> Result<Vec<Target>, Failure> {
    let nodes = status.map(|status| &status.nodes);
    let addressed = |node: &str| -> Option<Target> {
        let found = nodes?.iter().find(|known| known.name.as_str() == node)?;
        Some(Target { name: node.to_owned(), address: Some(found.address.clone()), ..Target::default() })
    };
    let names: Vec<String> = match (kind, status) {
        ("node", Some(status)) => {
            let meant = status.nodes.iter().filter(|node| name == "all" || node.name.as_str() == name);
            meant.map(|node| node.name.to_string()).collect()
        }
        ("group", Some(status)) => {
            let meant = status.groups.iter().filter(|group| group.name.as_str() == name);
            meant.flat_map(|group| &group.instances).map(|instance| instance.node.to_string()).collect()
        }
        ("service", Some(status)) => {
            let meant = status.services.iter().filter(|service| service.name.as_str() == name);
            let meant: BTreeSet<_> = meant.flat_map(|service| &service.endpoints).map(|seen| &seen.instance).collect();
            let all = status.groups.iter().flat_map(|group| &group.instances);
            all.filter(|instance| meant.contains(&instance.id)).map(|instance| instance.node.to_string()).collect()
        }
        _ => {
            return Err(Failure::usage(format!(
                "unknown host selection `{kind}/{name}`: write service/NAME, group/NAME, node/NAME or node/all"
            )));
        }
    };
    let targets: Vec<Target> = names.iter().filter_map(|node| addressed(node)).collect();
    if targets.is_empty() {
        return Err(Failure::new(
            Code::NotFound,
            format!("{kind}/{name} does not exist or runs on no node; `regrow status` shows what runs where"),
        ));
    }
    Ok(targets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_separated_outside_brackets() {
        assert_eq!(split("web[1-3,7], db1,,!x"), ["web[1-3,7]", "db1", "!x"]);
    }
}
