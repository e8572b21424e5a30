//! The service registry as the APIs use it, Consul's definitions of services and checks, and Regrow's own routes.

mod check;
pub mod definition;
pub(crate) mod fields;
pub(crate) mod hcl;
pub mod http;
#[cfg(test)]
mod tests;

use crate::registry::RegistryApi;
use regrow_api::access::{RequestContext, Target};
use regrow_api::mount::not_found;
use regrow_api::wire::Refusal;
use regrow_control::access::{Access, Asked, REGISTER, REGISTER_SOME};
use regrow_model::Kind;
use regrow_model::registry::{Id, Registration};
use regrow_scheduler::registry::{Catalog, Definitions, Operation, Origin, Reach, Request};
use std::sync::Arc;
use tokio::sync::watch;

/// The newest catalog, and its changes.
pub type Catalogs = watch::Receiver<Arc<Catalog>>;

/// Refuses a change that its caller may not make.
pub(crate) async fn authorize(
    context: &RequestContext,
    registry: &RegistryApi,
    request: &Request,
) -> Result<(), Refusal> {
    let node = || Target::Named(format!("node/{}", request.node));
    context.may(&REGISTER_SOME, "register", node)?;
    if context.caller().may(&REGISTER).is_err() {
        // A heartbeat counts while the store is down.
        if !matches!(request.operation, Operation::Heartbeat { .. }) {
            registry.catch_up_for(request).await?;
        }
        let reach = request.reach(&registry.catalogs().borrow());
        match reach.map_err(|unknown| not_found(unknown.to_string()))? {
            Reach::Node => drop(context.may(&REGISTER, "register", node)?),
            Reach::Services(all) => {
                all.iter().try_for_each(|name| context.may_object(Access::Write, Kind::Service, name))?;
            }
        }
    }
    let Operation::Register { definitions, .. } = &request.operation else { return Ok(()) };
    check_services(context, &registry.catalogs().borrow(), request)?;
    check_checks(context, definitions)
}

/// An endpoint in the service of a group gets a share of its traffic, and a bad one can make a proxy refuse its files.
/// A token that names the service was made for that. An endpoint that is registered again moves no traffic.
fn check_services(context: &RequestContext, catalog: &Catalog, request: &Request) -> Result<(), Refusal> {
    let Operation::Register { definitions, host, .. } = &request.operation else { return Ok(()) };
    let is_registered = |id: &Id, new: &Registration| {
        let mut endpoints = catalog.service(new.service.as_str()).1.iter();
        let known =
            endpoints.find(|old| old.origin == Origin::Registered && old.node.name == request.node && old.id == *id);
        known.is_some_and(|old| {
            let address = new.address.as_ref().unwrap_or(&host.as_ref().unwrap_or(&old.node.host).address);
            old.address() == address && old.record.port == new.port && old.record.weights == new.weights
        })
    };
    let has_group = |service: &&Id| catalog.service(service.as_str()).1.iter().any(|it| it.origin == Origin::Group);
    let is_named = |service: &&Id| {
        let name = service.as_str().to_ascii_lowercase();
        context.caller().scopes().iter().any(|scope| scope.names(Kind::Service, &name))
    };
    let changed = definitions.endpoints.iter().filter(|(id, endpoint)| !is_registered(id, endpoint));
    let mut services = changed.map(|(_, endpoint)| &endpoint.service).filter(|service| !is_named(service));
    let Some(service) = services.find(has_group) else { return Ok(()) };
    let asked = Asked::Objects(Access::Write, Kind::Group);
    context.may(&asked, "register", || Target::Named(format!("service/{service}"))).map(drop).map_err(|why| {
        let error = format!(
            "service {service} belongs to a group: {why}; use a token from `regrow token create --service {service}`"
        );
        Refusal { error, ..why.into() }
    })
}

/// A check that runs a program or reads a password needs the right to apply a spec.
fn check_checks(context: &RequestContext, definitions: &Definitions) -> Result<(), Refusal> {
    let Some((id, _)) = definitions.checks.iter().find(|(_, (_, check))| check.is_privileged()) else { return Ok(()) };
    let asked = Asked::Objects(Access::Write, Kind::Cluster);
    context.may(&asked, "register", || Target::Named(format!("check/{id}"))).map(drop).map_err(|why| {
        let error = format!("check {id} runs a program or reads a password: {why}");
        Refusal { error, ..why.into() }
    })
}
