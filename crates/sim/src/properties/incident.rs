//! *An outage of a minute has an incident.*

use super::Truth;
use crate::spec_generator::name;
use regrow_model::Time;
use regrow_model::spec::NotifyTarget;
use regrow_notify::decide::{ClusterState, Ledger, Readings};
use std::time::Duration;

const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// A target of notifications. It gets no events, so an outage must be found by its state.
#[derive(Debug)]
pub(crate) struct Pager {
    target: NotifyTarget,
    ledger: Ledger,
    down_since: Option<Time>,
}

impl Pager {
    pub(crate) fn new() -> Pager {
        let target = serde_json::from_str(r#"{"teams": {"url": {"env": "URL"}}, "resolve_after": "5s"}"#);
        Pager { target: target.expect("a target"), ledger: Ledger::new(Time(0)), down_since: None }
    }

    /// While backends are wanted and none has served for a minute, their incident is open. `is_cut_off`: none serves,
    /// whatever its process does.
    pub(crate) fn look(&mut self, truth: Truth<'_>, is_cut_off: bool) -> Result<(), String> {
        let (view, now, cluster, web) = (truth.store.truth(), truth.now, &name("shop"), name("web"));
        let readings = &Readings::default();
        self.ledger.observe(&self.target, &ClusterState { cluster, view, held: &[], events: &[], readings, now });

        let is_wanted = view.halt.is_none() && view.groups.get(&web).is_some_and(|group| group.spec.size > 0);
        let serves = truth.world.processes().iter().any(|it| it.instance.group == web && it.is_healthy(now));
        self.down_since = (is_wanted && (is_cut_off || !serves)).then(|| self.down_since.unwrap_or(now));
        let is_reported = self.ledger.open_incidents(cluster).iter().any(|notice| notice.object.name == web);
        match self.down_since.map(|since| now.since(since)) {
            Some(down) if down >= OUTAGE_MAX && !is_reported => {
                Err(format!("web is down for {down:?}, without an incident"))
            }
            _ => Ok(()),
        }
    }
}
