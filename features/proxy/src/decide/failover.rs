//! Finds the endpoints whose open connections must be closed.
//!
//! A client sees only its connection to HAProxy, which stays healthy when the server behind it hangs or loses power.

use regrow_model::observed::EndpointState;
use regrow_model::registry::Id;
use regrow_model::{Name, Time};
use regrow_scheduler::registry::{Catalog, Endpoint, ProxyTargets};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Time for a wrong verdict to be corrected. It exceeds `timeout connect`, so a request that was still connecting has moved
/// to another server by then.
const GRACE: Duration = Duration::from_millis(2_500);

/// An endpoint that has failed, or is no longer the primary.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FailedEndpoint {
    pub(crate) service: Name,
    /// The start of the names of its servers.
    pub(crate) name: String,
    /// A replacement on another node has the same name.
    node: Id,
}

/// The failures whose connections are still open.
#[derive(Default)]
pub(crate) struct Failover {
    catalog: Arc<Catalog>,
    deadlines: BTreeMap<FailedEndpoint, Time>,
}

impl Failover {
    /// Notes the endpoints that have failed or recovered since the last catalog.
    pub(crate) fn follow(&mut self, catalog: &Arc<Catalog>, now: Time) {
        let before = std::mem::replace(&mut self.catalog, catalog.clone());
        for name in catalog.services.changed_since(&before.services) {
            if let Ok(service) = Name::new(name) {
                self.compare(&service, &before, catalog, now.after(GRACE));
            }
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.deadlines.is_empty()
    }

    /// The endpoints whose grace has ended.
    pub(crate) fn due(&self, now: Time) -> Vec<FailedEndpoint> {
        let due = self.deadlines.iter().filter(|(_, deadline)| **deadline <= now);
        due.map(|(endpoint, _)| endpoint.clone()).collect()
    }

    /// Forgets an endpoint whose connections are closed.
    pub(crate) fn settle(&mut self, endpoint: &FailedEndpoint) {
        self.deadlines.remove(endpoint);
    }

    fn compare(&mut self, service: &Name, before: &Catalog, after: &Catalog, deadline: Time) {
        let (_, old) = before.service(service.as_str());
        let (_, new) = after.service(service.as_str());
        let old_targets = before.targets(service);
        let targets = after.targets(service);
        let key = |endpoint: &Endpoint| FailedEndpoint {
            service: service.clone(),
            name: super::rotation::endpoint_name(endpoint),
            node: endpoint.node.name.clone(),
        };
        for endpoint in new {
            if must_close(targets, endpoint) {
                if !find(old, endpoint).is_some_and(|earlier| must_close(old_targets, earlier)) {
                    self.deadlines.entry(key(endpoint)).or_insert(deadline);
                }
            } else if !self.is_idle() && targets.has(endpoint) {
                self.deadlines.remove(&key(endpoint));
            }
        }
        // A node that was cut off from the store misses the verdict, and sees only the replacement.
        for endpoint in old.iter().filter(|endpoint| find(new, endpoint).is_none()) {
            let was_running = endpoint.record.instance_state().is_some_and(|state| state != EndpointState::Down);
            if was_running && new.iter().any(|other| other.id == endpoint.id) {
                self.deadlines.entry(key(endpoint)).or_insert(deadline);
            }
        }
    }
}

/// A pool would keep its connections to a former primary, which refuses writes or loses them.
fn must_close(targets: &ProxyTargets, endpoint: &Endpoint) -> bool {
    match targets {
        ProxyTargets::InRotation => endpoint.has_failed(),
        ProxyTargets::Primary(_) => !targets.has(endpoint),
    }
}

/// The same endpoint in another catalog.
fn find<'a>(sorted: &'a [Endpoint], endpoint: &Endpoint) -> Option<&'a Endpoint> {
    let found =
        sorted.binary_search_by_key(&(&endpoint.node.name, &endpoint.id), |other| (&other.node.name, &other.id));
    found.ok().map(|index| &sorted[index])
}

#[cfg(test)]
mod tests {
    use super::*;
    use EndpointState::{Down, Draining, Failing, Passing};
    use regrow_model::key::Record;
    use regrow_model::{CauseId, Revision, View, observed};

    /// Only the node `alive` is in the cluster.
    fn catalog(node: &str, state: EndpointState) -> Arc<Catalog> {
        let name = |text| Name::new(text).unwrap();
        let endpoint = observed::Endpoint {
            role: None,
            node: name(node),
            instance: "db-0".parse().unwrap(),
            incarnation: 1,
            address: "127.0.0.1".to_owned(),
            port: 20_000,
            canary: None,
            state,
            checks: BTreeMap::new(),
            since: Time(0),
            cause: CauseId::new(Time(0), 0),
        };
        let mut view = View::default();
        view.put(Record::Node(name("alive"), Box::default()), Revision(1));
        view.put(Record::Endpoint(name("db"), endpoint.instance.clone(), Box::new(endpoint)), Revision(2));
        Arc::new(Catalog::of(&view))
    }

    #[test]
    fn only_a_lasting_failure_closes_connections() {
        let cases: [(&[(&str, EndpointState)], usize); 7] = [
            (&[("alive", Passing), ("alive", Failing)], 1),
            (&[("alive", Failing), ("alive", Passing)], 0),
            (&[("alive", Failing), ("alive", Draining)], 1),
            (&[("alive", Passing), ("alive", Draining), ("alive", Down)], 0),
            (&[("lost", Draining), ("lost", Down)], 1),
            (&[("lost", Down), ("alive", Passing)], 1),
            (&[("lost", Passing), ("alive", Passing)], 1),
        ];
        for (steps, closed) in cases {
            let mut failover = Failover::default();
            for (node, state) in steps {
                failover.follow(&catalog(node, *state), Time(0));
            }
            assert_eq!(failover.due(Time(2_000)), []);
            assert_eq!(failover.due(Time(3_000)).len(), closed, "{steps:?}");
        }
    }
}
