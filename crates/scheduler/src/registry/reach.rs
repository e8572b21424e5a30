//! Which services a request concerns, for callers who may change only some.

use super::{Catalog, Operation, RegistryError, Request};
use regrow_model::registry::{Id, Probe};
use std::collections::BTreeSet;

/// The part of the registry that a request can change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// The node, and so all services there.
    Node,
    /// These services, by their names in lower case.
    Services(BTreeSet<String>),
}

impl Request {
    /// The services or the node that it can change. An id that is taken counts for the service that has it now, too.
    ///
    /// Errors: `NotFound`, it names an endpoint or a check that the catalog does not have.
    pub fn reach(&self, catalog: &Catalog) -> Result<Reach, RegistryError> {
        let node = &self.node;
        let here = || catalog.endpoints_on(node);
        let of_endpoint = |id: &Id| here().find(|it| it.id == *id).map(|it| &it.record.service);
        let of_check = |id: &Id| here().find(|it| it.record.checks.contains_key(id)).map(|it| &it.record.service);
        let is_node_check = |id: &Id| catalog.nodes.get(node).is_some_and(|node| node.checks.contains_key(id));
        let unknown =
            |what: &str, id: &Id| RegistryError::NotFound(format!("Unknown {what} ID \"{id}\" on node {node}"));
        let mut services = Vec::new();
        match &self.operation {
            Operation::Register { definitions, host, .. } => {
                let known = catalog.nodes.get(node).filter(|known| !known.has_agent);
                if known.zip(host.as_ref()).is_some_and(|(known, host)| known.host != *host) {
                    // The endpoints of a node move with it.
                    services.extend(here().map(|it| &it.record.service));
                    if services.is_empty() {
                        return Ok(Reach::Node);
                    }
                }
                for (id, endpoint) in &definitions.endpoints {
                    services.extend(of_endpoint(id).into_iter().chain([&endpoint.service]));
                }
                for (endpoint, check) in definitions.checks.values() {
                    match endpoint {
                        // It would tell the health of whatever it names.
                        _ if check.definition.as_ref().is_some_and(|it| matches!(it.probe, Probe::Alias { .. })) => {
                            return Ok(Reach::Node);
                        }
                        None => return Ok(Reach::Node),
                        Some(id) if definitions.endpoints.contains_key(id) => {}
                        Some(id) => services.push(of_endpoint(id).ok_or_else(|| unknown("service", id))?),
                    }
                }
            }
            Operation::Deregister { id, .. } | Operation::Maintenance { endpoint: Some(id), .. } => {
                services.push(of_endpoint(id).ok_or_else(|| unknown("service", id))?);
            }
            Operation::DeregisterCheck(id) | Operation::Heartbeat { check: id, .. } if !is_node_check(id) => {
                services.push(of_check(id).ok_or_else(|| unknown("check", id))?);
            }
            Operation::DeregisterCheck(_)
            | Operation::Heartbeat { .. }
            | Operation::Maintenance { endpoint: None, .. }
            | Operation::DeregisterNode
            | Operation::Files { .. }
            | Operation::Checked { .. }
            | Operation::Coordinate(_) => {}
            Operation::Save(_) => return Ok(Reach::Node),
        }
        let services: BTreeSet<String> = services.iter().map(|name| name.as_str().to_ascii_lowercase()).collect();
        Ok(if services.is_empty() { Reach::Node } else { Reach::Services(services) })
    }
}
