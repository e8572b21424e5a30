//! Whether a service has checks.

use regrow_model::{Name, View};

/// The service has checks that must be run: without any, a running process is healthy.
pub fn has_checks(view: &View, service: &Name) -> bool {
    view.services.get(service).is_some_and(|wanted| wanted.spec.checks.iter().any(|check| !check.is_process()))
}
