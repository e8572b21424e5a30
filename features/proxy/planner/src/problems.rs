//! The problems of proxies, routes and their records in DNS.

use crate::dns;
use crate::status::{NO_PROXY, failures, only_awaits_dns, proxies};
use regrow_model::{Kind, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind};

/// Those of the proxies come first, because they may cause the others.
pub fn problems(view: &View, _: Time) -> Vec<Problem> {
    let proxies = proxies(view);
    let mut problems = Vec::new();
    for proxy in &proxies {
        let Some(reason) = &proxy.problem else { continue };
        let title = format!("The proxy on {} has a problem", proxy.node);
        problems.push(Problem::critical(ProblemKind::Proxy, Ref::new(Kind::Node, &proxy.node), title, reason));
    }
    for name in view.routes.keys() {
        let mut reasons = failures(view, name);
        if proxies.is_empty() {
            reasons.push(NO_PROXY.to_owned());
        }
        if reasons.is_empty() {
            continue;
        }
        // A customer's new domain that does not point to the cluster yet harms no visitor.
        let is_critical = proxies.is_empty() || !only_awaits_dns(view, name);
        for reason in reasons {
            let title = format!("Route {name} has a problem");
            let problem = Problem::warning(ProblemKind::Route, Ref::new(Kind::Route, name), title, reason);
            problems.push(problem.critical_if(is_critical));
        }
    }
    for domain in dns::problems(view) {
        for object in dns::objects_of(view, &domain.domain) {
            let title = format!("DNS is not up to date for {}", domain.domain);
            let problem = Problem::warning(ProblemKind::Dns, object, title, &domain.problem);
            problems.push(problem.critical_if(domain.is_stale));
        }
    }
    problems
}
