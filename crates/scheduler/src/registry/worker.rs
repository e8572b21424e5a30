//! The services that a worker may register.

use super::error::RegistryError;
use regrow_model::registry::{Id, Registration};
use regrow_model::secret::is_covered;
use regrow_model::worker::REGISTERS;
use regrow_model::{Name, View};

/// Refuses an endpoint of a service that a worker's tags do not name: it would get that service's traffic.
pub fn may_register(view: &View, worker: &Name, id: &Id, endpoint: &Registration) -> Result<(), RegistryError> {
    let service = endpoint.service.as_str().to_ascii_lowercase();
    let tag = view.tags(worker).and_then(|tags| tags.get(REGISTERS));
    let mut patterns: Vec<String> =
        tag.iter().flat_map(|it| it.split(',')).map(|it| it.trim().to_ascii_lowercase()).collect();
    let is_there = view.registrations.get(&worker.into(), id).is_some_and(|it| it.service == endpoint.service);
    if is_there || is_covered(&patterns, &service) {
        return Ok(());
    }
    patterns.push(service.clone());
    Err(RegistryError::Refused(format!(
        "the worker {worker} may not register the service {service}: allow it with `regrow node tag {worker} {REGISTERS}={}`",
        patterns.join(",")
    )))
}
