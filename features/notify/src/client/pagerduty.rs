//! Incidents as alerts in PagerDuty. Source: PagerDuty, "Events API v2".

use super::{Credentials, request};
use crate::decide::{Delivery, Operation, SendError};
use regrow_model::spec::PagerDuty;
use serde_json::json;

const SUMMARY_BYTES_MAX: usize = 1_024;

/// All events of an incident have one key, so one that is sent twice changes nothing.
pub(super) async fn send(service: &PagerDuty, credentials: &Credentials, delivery: &Delivery) -> Result<(), SendError> {
    let notice = &delivery.notice;
    let actions: &[&str] = match (&delivery.operation, notice.resolved) {
        (_, None) => &["trigger"],
        // A test, or an incident that is over already. PagerDuty ignores the end of an alert that it does not know.
        (Operation::Post, Some(_)) => &["trigger", "resolve"],
        (Operation::Edit(_) | Operation::Reply(_) | Operation::Remind(_), Some(_)) => &["resolve"],
    };
    let summary = format!("{}: {}", notice.title, notice.summary);
    for action in actions {
        let event = json!({
            "routing_key": credentials.secret.expose().trim(),
            "event_action": action,
            "dedup_key": notice.incident,
            "client": "Regrow",
            "payload": {
                "summary": summary[..summary.floor_char_boundary(SUMMARY_BYTES_MAX)],
                "source": notice.cluster,
                "severity": service.severity,
                "timestamp": notice.opened.utc(),
                "component": notice.object,
                "class": notice.topic,
                "custom_details": {"details": notice.body()},
            },
        });
        let sent = request::send(credentials, "POST", &service.url, &[], &event.to_string()).await;
        sent.map_err(|error| error.blame_setting("routing_key"))?;
    }
    Ok(())
}
