//! The replica that loses the fewest commits when an operator forces a promotion.

use regrow_model::InstanceId;
use serde::Deserialize;
use std::collections::BTreeMap;

/// A replica's response to `GET /patroni`. Source: Patroni 4's "REST API", "Monitoring endpoint".
#[derive(Debug, Deserialize)]
pub(crate) struct ReplicaProgress {
    timeline: u32,
    xlog: LogPositions,
}

#[derive(Debug, Deserialize)]
struct LogPositions {
    /// A replica that has not streamed since its start has none.
    received_location: Option<u64>,
    replayed_location: u64,
}

/// The timeline comes first: the log that a former primary wrote after its successor's promotion was never acknowledged.
pub(crate) fn furthest(replicas: &BTreeMap<InstanceId, ReplicaProgress>) -> Option<&InstanceId> {
    let progress = |state: &ReplicaProgress| {
        let received = state.xlog.received_location.unwrap_or(0);
        (state.timeline, received.max(state.xlog.replayed_location))
    };
    replicas.iter().max_by_key(|(_, state)| progress(state)).map(|(id, _)| id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Each replica has its timeline, and the positions that it has received and replayed.
    fn chosen_slot(replicas: &[(u32, Option<u64>, u64)]) -> Option<u32> {
        let states = replicas.iter().enumerate().map(|(slot, (timeline, received, replayed))| {
            let state =
                json!({"timeline": timeline, "xlog": {"received_location": received, "replayed_location": replayed}});
            (format!("db-{slot}").parse().expect("an instance"), serde_json::from_value(state).expect("a state"))
        });
        furthest(&states.collect()).map(|id| id.slot)
    }

    #[test]
    fn the_replica_with_the_most_log_of_the_newest_timeline_is_chosen() {
        assert_eq!(chosen_slot(&[(3, Some(90), 10), (3, Some(80), 80)]), Some(0));
        assert_eq!(chosen_slot(&[(3, None, 90), (3, Some(80), 80)]), Some(0));
        assert_eq!(chosen_slot(&[(3, Some(80), 80), (2, None, 900)]), Some(0));
        assert_eq!(chosen_slot(&[]), None);
    }
}
