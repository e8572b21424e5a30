//! The proxy's part of `regrow doctor`: its ports, and whether the domains of the routes lead to the cluster.

use crate::Proxy;
use crate::client::reachability::DomainCheck;
use crate::tasks::supervisor::thumbprint;
use futures_util::future::join_all;
use regrow_control::doctor::Finding;
use regrow_model::proxy::Issuer;
use regrow_model::{Domain, View};
use regrow_proxy_planner::{self as route, Issuers};
use regrow_scheduler::proxies;
use regrow_text::counted;
use std::sync::Arc;
use std::time::Duration;

const DOMAINS_MAX: usize = 50;
const CHECK_MAX: Duration = Duration::from_secs(6);

pub(crate) async fn findings(proxy: Arc<Proxy>) -> Vec<Finding> {
    let Some(state) = proxy.reported_state().filter(|state| state.version.is_some()) else { return Vec::new() };
    let Ok(view) = proxy.agent.inspect(|it| it.view().clone()).await else { return Vec::new() };
    let mut findings = vec![match state.problem {
        Some(problem) => Finding::problem(format!("proxy: {problem}")),
        None => Finding::ok(format!("HAProxy listens for {}", counted(view.routes.len(), "route"))),
    }];
    let issuers = route::issuers(&view);
    let mut public = issuers.clone();
    // One that fails is among the leader's findings, with its reason.
    public.retain(|it, _| {
        !it.is_private() && !it.is_wildcard() && view.certificates.get(it).is_none_or(|it| it.failure.is_none())
    });
    if public.len() > DOMAINS_MAX {
        findings.push(Finding::note(format!("DNS is checked for the first {DOMAINS_MAX} of {} domains", public.len())));
    }
    let checks = public.keys().take(DOMAINS_MAX).map(|domain| check(&view, &issuers, domain));
    findings.extend(join_all(checks).await);
    findings
}

async fn check(view: &View, issuers: &Issuers<'_>, domain: &Domain) -> Finding {
    let (domain_check, acme) = (DomainCheck::of(view), proxies::settings(view).acme);
    let is_ordered =
        matches!(issuers[domain], Issuer::Acme(_)) && route::covering_wildcard(view, issuers, domain).is_none();
    let is_challenged = is_ordered && acme.check && !acme.dns.is_some_and(|hook| hook.all);
    let finding = async {
        if !is_challenged {
            return domain_check.resolve(domain).await.map(|_| Finding::ok(format!("{domain} is in DNS")));
        }
        let (silent, closed) =
            tokio::join!(domain_check.check(domain, thumbprint(view)), domain_check.closed_to_https(domain));
        let silent = silent?;
        if let Some(ip) = closed.iter().find(|ip| !silent.contains(ip)) {
            let problem = format!("{domain} leads to {ip}, where port 80 answers, but port 443 does not");
            return Ok(Finding::problem(problem).with_fix(
                "for ufw or firewalld: regrow node add MACHINE --firewall open; also check your provider's firewall",
            ));
        }
        Ok(match silent.first() {
            Some(ip) => Finding::note(format!("{domain} also leads to {ip}, where port 80 does not answer"))
                .with_fix("open that port, or remove that record from DNS"),
            None => Finding::ok(format!("{domain} leads to this cluster")),
        })
    };
    match tokio::time::timeout(CHECK_MAX, finding).await {
        Ok(Ok(finding)) => finding,
        Ok(Err(error)) => Finding::problem(format!("{domain}: {error}")),
        Err(_) => Finding::problem(format!("{domain}: DNS or the server does not answer in time")),
    }
}
