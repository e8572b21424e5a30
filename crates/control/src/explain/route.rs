//! The explanation of a route.

use super::text::ago;
use regrow_model::{Name, Time, View};
use regrow_proxy_planner::{RouteState, dns, proxies, statuses};

/// The summary, and the lines below it.
pub(super) fn of(view: &View, name: &Name, now: Time) -> Option<(String, Vec<String>)> {
    let route = statuses(view).into_iter().find(|route| route.name == *name)?;
    let summary = format!("{}: {} -> {}", route.state.as_str(), route.urls.join(" "), route.destination());
    let mut lines = route.problems;
    if let Some(service) = route.service.filter(|_| route.state == RouteState::Empty) {
        lines.push(format!("requests wait, and then get 503: see `regrow explain service/{service}`"));
    }
    lines.extend(dns::explanation(view, name));
    for certificate in &route.certificates {
        let record = view.certificates.get(certificate.wildcard.as_ref().unwrap_or(&certificate.domain));
        let next = certificate.renew_at.map(|at| match record.and_then(|record| record.failure.as_ref()) {
            Some(_) => format!("; next attempt to get one in {}", ago(now, at)),
            None => format!("; renewal at {}", at.utc()),
        });
        lines.push(format!(
            "certificate of {}: {}{}",
            certificate.domain,
            certificate.summary(),
            next.unwrap_or_default()
        ));
    }
    lines.extend(
        proxies(view).iter().map(|it| format!("proxy on {}: {}", it.node, it.problem.as_deref().unwrap_or(it.state()))),
    );
    Some((summary, lines))
}
