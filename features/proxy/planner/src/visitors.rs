//! A drained node is empty only when no more visitors come to its proxy.

use super::dns::{Targets, addresses_of};
use regrow_ec2_planner::pool;
use regrow_model::desired::NodeGoal;
use regrow_model::spec::Proxy;
use regrow_model::{Name, Time, View};
use regrow_scheduler::proxies::settings;
use std::time::Duration;

/// Time for a load balancer to see the 503 of `health_path`. Those of AWS need two checks, 30 s apart.
const BALANCER_WAIT: Duration = Duration::from_secs(60);
/// A node that leaves the cluster waits so long for a provider. With the default TTL, it is gone before `regrow down` gives up.
const PROVIDER_WAIT_MAX: Duration = Duration::from_secs(120);

/// Why visitors can still come to a node that has a goal; `None`: they cannot, or nothing can send them elsewhere.
pub fn remaining_visitors(view: &View, node: &Name, now: Time) -> Option<String> {
    let wanted = view.node_goals.get(node).filter(|wanted| wanted.has_visitors)?;
    let proxy = settings(view);
    let waited = now.since(wanted.at);
    let caching = proxy.dns.as_ref().map(|dns| dns.wait.0 + dns.ttl.0).unwrap_or_default();
    if wanted.goal != NodeGoal::Drain && waited > PROVIDER_WAIT_MAX + caching {
        return None;
    }
    if let Some(why) = by_dns(view, &proxy, node, now).or_else(|| pool::pending_move(view, node, wanted.at)) {
        return Some(why);
    }
    let awaits_balancer = proxy.health_path.is_some() && waited < BALANCER_WAIT;
    awaits_balancer.then(|| format!("a load balancer may use it until {}", wanted.at.after(BALANCER_WAIT).utc()))
}

fn by_dns(view: &View, proxy: &Proxy, node: &Name, now: Time) -> Option<String> {
    let dns = proxy.dns.as_ref()?;
    let names = || view.dns_names.iter().filter(|(domain, _)| dns.manages(domain));
    // The provider has never responded, so any record made by hand may still exist.
    if names().all(|(_, record)| record.settings.is_none())
        && let Some(failure) = names().find_map(|(_, record)| record.failure.as_ref())
    {
        return Some(format!("its records in DNS cannot be changed: {}", failure.reason));
    }

    let addresses = addresses_of(view, proxy, node);
    let targets = Targets::of(view);
    let inputs = Some(targets.digest());
    let has_other_node = !targets.ready.is_empty() || !targets.unconfirmed.is_empty();
    for (domain, record) in names().filter(|(_, record)| addresses.iter().any(|ip| record.published.contains(ip))) {
        if let Some(failure) = &record.failure {
            return Some(format!("it cannot be removed from {domain} in DNS: {}", failure.reason));
        }
        if record.is_changing || record.inputs != inputs {
            return Some("it is being removed from DNS".to_owned());
        }
        if has_other_node && addresses.iter().any(|ip| record.published.contains(ip) && !targets.ready.contains(ip)) {
            return Some(format!(
                "{domain} keeps its address in DNS until it has that of another node that serves; see `regrow explain` for its route"
            ));
        }
    }
    let expiries = names().flat_map(|(_, record)| addresses.iter().filter_map(|ip| record.withdrawn.get(ip)));
    let until = expiries.max().filter(|until| **until > now)?;
    Some(format!("it is out of DNS, but clients may use its address until {}", until.utc()))
}
