//! The proxies as the scheduler sees them: which nodes run one, and when they have released an instance.

pub(crate) mod drain;
mod readiness;

pub use readiness::{Readiness, lost_nodes, readiness};

use regrow_model::spec::{Placement, Proxy};
use regrow_model::{Name, View};
use std::collections::BTreeMap;

/// The settings of the proxy.
pub fn settings(view: &View) -> Proxy {
    view.cluster.as_ref().map(|cluster| cluster.proxy.clone()).unwrap_or_default()
}

/// Whether a node should run the proxy.
pub fn runs_proxy(view: &View, node: &Name) -> bool {
    !view.routes.is_empty() && may_run_proxy(view, node)
}

/// Whether a node runs the proxy as soon as there is a route.
pub fn may_run_proxy(view: &View, node: &Name) -> bool {
    let nodes = view.cluster.as_ref().map(|cluster| cluster.proxy.nodes.clone()).unwrap_or_default();
    Placement { nodes, ..Placement::default() }.allows(node, view.tags(node).unwrap_or(&BTreeMap::new()))
}

/// The nodes that should run the proxy, and have not failed.
pub fn proxy_nodes(view: &View) -> impl Iterator<Item = &Name> {
    view.nodes.keys().filter(|node| runs_proxy(view, node) && (!view.is_unreachable(node) || view.is_restarting(node)))
}

/// Whether a node's proxy has reported that it carries calls to a service from the node's instances.
pub fn has_links(view: &View, node: &Name) -> bool {
    view.proxies.get(node).is_some_and(|proxy| !proxy.links.is_empty())
}

/// Whether one of these routes sends the requests for a domain to a group.
pub fn has_domain<'a>(
    mut routes: impl Iterator<Item = &'a regrow_model::spec::Route>,
    group: &regrow_model::spec::Group,
) -> bool {
    group.service.is_some() && routes.any(|route| route.port.is_none() && route.service == group.service)
}

/// Whether a node that gets a goal now must wait for its visitors.
pub(crate) fn can_steer_away(view: &View, node: &Name) -> bool {
    settings(view).steers_traffic() && runs_proxy(view, node)
}
