//! Runs the registered checks that fall to this node, each in a task.

use crate::RegistryApi;
use regrow_agent::Ticker;
use regrow_agent::task::TaskSet;

use regrow_model::Digest;
use regrow_model::limits::truncated_output;
use regrow_model::registry::{Definition, Health, Id, Probe};
use regrow_node::Prober;
use regrow_scheduler::registry::{Catalog, CheckRef, Operation, Request, Streak, target_inputs, targets};
use regrow_sys::lock;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

/// Least time between two looks at the list of checks.
pub(crate) const LIST_PAUSE: Duration = Duration::from_millis(20);
/// Time until a result is offered to the store again.
const RETRY: Duration = Duration::from_secs(1);

/// Starts and stops checks as the catalog changes, until the agent ends.
pub(crate) async fn run(registry: Arc<RegistryApi>, mut ticker: Ticker) {
    let prober = Prober::new(registry.agent.world.clone());
    let (prober, mut catalogs, mut tasks) = (Arc::new(prober), registry.catalogs(), TaskSet::new());
    let mut running: BTreeMap<CheckRef, (Definition, AbortHandle)> = BTreeMap::new();
    let mut known = None;
    ticker.ignore_instances(true);
    loop {
        let looked = registry.agent.inspect(move |it| {
            // The versions do not cover what a node changes while it is cut off.
            let inputs = it.overlay().is_empty().then(|| target_inputs(it.view()));
            (inputs.is_none() || inputs != known).then(|| (inputs, targets(&it.local_view(), it.node())))
        });
        let Ok(changed) = looked.await else { return };
        if let Some((inputs, wanted)) = changed {
            known = inputs;
            let outdated = running.extract_if(.., |check, (definition, _)| wanted.get(check) != Some(definition));
            for (check, (_, task)) in outdated {
                task.abort();
                if check.node == registry.node() {
                    lock(&registry.last_results).remove(&check.id);
                }
            }
            for (check, definition) in wanted {
                running.entry(check.clone()).or_insert_with(|| {
                    let task = Task {
                        registry: registry.clone(),
                        check,
                        definition: definition.clone(),
                        critical_since: None,
                    };
                    (definition, tasks.spawn(task.run(prober.clone())))
                });
            }
        }
        // The ticker leaves out restarts, and the catalog the results of checks. The list depends on neither.
        let outdated = async {
            ticker.tick().await;
            catalogs.changed().await
        };
        tokio::select! {
            _ = outdated => {}
            never = tasks.propagate_panics() => match never {},
        }
    }
}

/// One check.
struct Task {
    registry: Arc<RegistryApi>,
    check: CheckRef,
    definition: Definition,
    critical_since: Option<Instant>,
}

impl Task {
    async fn run(mut self, prober: Arc<Prober>) {
        let interval = self.definition.interval.0;
        // Checks that began together do not go on together.
        let mut spread = interval.mul_f64((Digest::of_json(&self.check.id).number() % 512) as f64 / 1024.0);
        let mut last = None;
        loop {
            let due = Instant::now() + interval - std::mem::take(&mut spread);
            let result = match &self.definition.probe {
                Probe::Alias { node, endpoint } => {
                    let catalog = self.registry.catalogs().borrow().clone();
                    Some(alias(&catalog, node.as_ref().unwrap_or(&self.check.node), endpoint.as_ref()))
                }
                _ => prober.run(&self.definition).await,
            };
            let Some((result, output)) = result else { return self.expire().await };
            if self.check.node == self.registry.node() {
                lock(&self.registry.last_results).insert(self.check.id.clone(), (result, truncated_output(&output)));
            }
            let streak = *last.insert(Streak::after(last, result));
            while !self.record(streak, &output).await && Instant::now() + RETRY < due {
                sleep(RETRY).await;
            }
            self.deregister_if_due().await;
            sleep_until(due).await;
        }
    }

    /// Makes a TTL check critical whenever its heartbeat is overdue. The time starts anew with the agent.
    async fn expire(mut self) {
        let (heartbeat, ttl) = (self.registry.heartbeat(&self.check.id), self.definition.interval);
        let mut seen = None;
        loop {
            let mut last = heartbeat.lock().await;
            let mut due = last.at + ttl.0;
            if due <= Instant::now() {
                last.expire();
                let streak = Streak { result: Health::Critical, length: self.definition.fall.next_power_of_two() };
                self.record(streak, &format!("TTL expired: no heartbeat for {ttl}")).await;
                due = Instant::now() + ttl.0.min(RETRY);
            }
            // A service that still reports is not deregistered.
            if seen.replace(last.at) != Some(last.at) {
                self.critical_since = None;
            }
            self.deregister_if_due().await;
            drop(last);
            sleep_until(due).await;
        }
    }

    /// Whether the store has the result, or did not need it.
    async fn record(&mut self, streak: Streak, output: &str) -> bool {
        let is_critical = streak.result == Health::Critical && streak.length >= self.definition.fall;
        self.critical_since = is_critical.then(|| self.critical_since.unwrap_or_else(Instant::now));
        let (check, definition) = (self.check.clone(), self.definition.clone());
        self.commit(Operation::Checked { check, definition, streak, output: output.to_owned() }).await
    }

    async fn deregister_if_due(&mut self) {
        if let (Some(id), Some(after)) = (self.check.endpoint.clone(), self.definition.deregister_after)
            && self.critical_since.take_if(|since| since.elapsed() >= after.0).is_some()
        {
            let why = Some(format!("check {} was critical for {after}", self.check.id));
            self.commit(Operation::Deregister { id, why }).await;
        }
    }

    async fn commit(&self, operation: Operation) -> bool {
        self.registry.commit(Request { node: self.check.node.clone(), operation }).await.is_ok()
    }
}

fn alias(catalog: &Catalog, node: &Id, endpoint: Option<&Id>) -> (Health, String) {
    let (name, health) = match endpoint {
        Some(id) => {
            (format!("{id} on {node}"), catalog.endpoints_on(node).find(|it| it.id == *id).map(|it| it.health()))
        }
        None => (format!("node {node}"), catalog.nodes.get(node).map(|it| it.health())),
    };
    (health.unwrap_or(Health::Critical), format!("{name} is {}", health.map_or("not registered", Health::as_str)))
}
