//! `healthcheck`.

use crate::node::Node;
use crate::project::Project;
use regrow_model::duration::Span;
use regrow_model::spec::{Check, CheckKind};
use serde_json::{Value, json};
use std::time::Duration;

/// Docker's default for `interval` and `timeout`.
const PERIOD: Duration = Duration::from_secs(30);
/// Docker's default for `retries`.
const RETRIES: u32 = 3;
/// Least time for a check to pass after a start. Compose never ends a container that is slow, so its files need not say
/// how slow one is, and a database that sets itself up can take a minute.
const GRACE: Span = Span::secs(120);

/// Returns the service's check, and gives the group time to pass it.
pub(crate) fn translate(project: &Project<'_>, service: &Node, group: &mut Value) -> Option<Value> {
    let Some(node) = service.get("healthcheck") else {
        return project.awaits(service, "service_healthy").then(|| of_image(service, group));
    };
    let test: Vec<&str> = node.list("test").iter().filter_map(Node::as_text).collect();
    if is_disabled(node) {
        node.skip();
        return None;
    }
    // Regrow replaces nothing in checks, so dollar signs stay single.
    let command = match test.as_slice() {
        [] if project.awaits(service, "service_healthy") => return Some(of_image(service, group)),
        // Any check of the image stays as it is.
        [] if node.entries().iter().all(|entry| entry.key == "disable") => return None,
        [line] if node.text("test").is_some() => vec!["/bin/sh", "-c", line],
        ["CMD-SHELL", words @ ..] if !words.is_empty() => [&["/bin/sh", "-c"], words].concat(),
        ["CMD", program, ..] if !program.contains(' ') => test[1..].to_vec(),
        _ => {
            node.lose("`test` names no program. Write a service with an `exec` or `health` check by hand.");
            return None;
        }
    };
    let period = |key| node.duration(key).filter(|period| !period.is_zero());
    let interval = period("interval").unwrap_or(PERIOD);
    let timeout = period("timeout").unwrap_or(PERIOD);
    let retries = node.number("retries").filter(|retries| *retries > 0).unwrap_or(RETRIES);
    let start = period("start_period").unwrap_or_default();
    let within = Span(start.saturating_add(interval.saturating_mul(retries)));
    allow(within.max(GRACE), group);
    node.differs("Regrow replaces a container that keeps failing its check. If it starts slowly, raise `grace`.");
    if timeout > interval {
        node.differs("A check times out after its `interval` at the latest. If it is slow, raise `interval`.");
    }
    let default = Check::new(CheckKind::Health);
    Some(json!({
        "exec": command,
        "interval": (interval != default.interval.0).then_some(Span(interval)),
        "timeout": (timeout != default.timeout.0).then_some(Span(timeout)),
        "fall": (retries != default.fall).then_some(retries),
    }))
}

/// Whether a `healthcheck` turns off that of the image.
pub(crate) fn is_disabled(healthcheck: &Node) -> bool {
    healthcheck.flag("disable") == Some(true) || healthcheck.list("test").iter().filter_map(Node::as_text).eq(["NONE"])
}

fn of_image(service: &Node, group: &mut Value) -> Value {
    service.differs(
        "Regrow replaces a container that fails its image's `HEALTHCHECK`. If it starts slowly, raise `grace`.",
    );
    allow(GRACE, group);
    json!({"health": true})
}

/// Gives the group's containers this time to pass their first check.
fn allow(time: Span, group: &mut Value) {
    group["grace"] = json!(time);
    group["update"]["health_within"] = json!(time);
}
