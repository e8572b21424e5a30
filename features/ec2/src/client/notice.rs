//! EC2's notices to the spot instance that this process runs on.

use regrow_aws::Metadata;
use regrow_model::Time;
use regrow_model::machines::Notice;
use std::time::Duration;

/// How long before an interruption its notice appears.
pub(super) const WARNING: Duration = Duration::from_secs(120);

/// Reads the notices. Errors: for people.
pub async fn notice(metadata: &mut Metadata, now: Time) -> Result<Notice, String> {
    if let Some(action) = metadata.get("spot/instance-action").await? {
        // A time that cannot be read, or a clock that is behind, must not hide the notice.
        let latest = now.after(WARNING);
        return Ok(Notice { interruption: Some(end(&action).map_or(latest, |end| end.min(latest))), rebalance: None });
    }
    Ok(Notice { interruption: None, rebalance: metadata.get("events/recommendations/rebalance").await?.map(|_| now) })
}

/// Of `{"action": "terminate", "time": "2026-01-31T12:00:00Z"}`.
fn end(action: &str) -> Option<Time> {
    let action: serde_json::Value = serde_json::from_str(action).ok()?;
    time_of(&action)
}

/// The member `time` of a notice or an event.
pub(super) fn time_of(event: &serde_json::Value) -> Option<Time> {
    u64::try_from(event["time"].as_str()?.parse::<jiff::Timestamp>().ok()?.as_millisecond()).ok().map(Time)
}
