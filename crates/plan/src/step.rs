//! The parts of a planned step.

use regrow_model::duration::Span;
use regrow_model::key::Change;
use regrow_model::{Action, CauseId, Kind, Name, Planned, Ref, View};
use std::time::Duration;

/// A plan's line that writes records: nothing is disturbed and nothing is told until the caller adds it.
pub fn record(object: Ref, changes: Vec<Change>, why: impl Into<String>, cause: &CauseId) -> Planned {
    Planned {
        object,
        action: Action::Record { changes },
        why: why.into(),
        cause: cause.clone(),
        disrupts: None,
        given: Vec::new(),
        intent: Vec::new(),
        events: Vec::new(),
    }
}

/// The cluster as the object of a step or an event.
pub fn cluster_ref(view: &View) -> Ref {
    let fallback = || Name::new("cluster").expect("a name");
    Ref { kind: Kind::Cluster, name: view.cluster.as_ref().map_or_else(fallback, |cluster| cluster.name.clone()) }
}

/// A span of time as people say it: milliseconds only below ten seconds.
pub fn span(length: Duration) -> Span {
    if length < Duration::from_secs(10) {
        Span(Duration::from_millis(u64::try_from(length.as_millis()).unwrap_or(u64::MAX)))
    } else {
        Span(Duration::from_secs(length.as_secs()))
    }
}
