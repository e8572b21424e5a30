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
use regrow_control::features::registry::{Catalog, Definitions, Operation, Origin, Reach, Request};
use regrow_model::Kind;
use regrow_model::registry::Id;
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
    check_services(context, &registry.catalogs().borrow(), definitions)?;
    check_checks(context, definitions)
}

/// An endpoint in the service of a group gets a share of its traffic, and a bad one can make a proxy refuse its files.
/// A token that names the service was made for that.
fn check_services(context: &RequestContext, catalog: &Catalog, definitions: &Definitions) -> Result<(), Refusal> {
    let has_group = |service: &&Id| catalog.service(service.as_str()).1.iter().any(|it| it.origin == Origin::Group);
    let is_named = |service: &&Id| {
        let name = service.as_str().to_ascii_lowercase();
        context.caller().scopes().iter().any(|scope| scope.names(Kind::Service, &name))
    };
    let mut services = definitions.endpoints.values().map(|it| &it.service).filter(|service| !is_named(service));
    let Some(service) = services.find(has_group) else { return Ok(()) };
    let asked = Asked::Objects(Access::Write, Kind::Group);
    context.may(&asked, "register", || Target::Named(format!("service/{service}"))).map(drop).map_err(|why| {
        let error = format!("service {service} belongs to a group: {why}");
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
