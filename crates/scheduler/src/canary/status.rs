//! A canary as the commands, the API and the web page show it.

use regrow_model::canary::{Sample, Verdict};
use regrow_model::spec::Share;
use regrow_model::{Name, Time, View};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The canary of a group's newest version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CanaryStatus {
    /// Its group.
    pub group: Name,
    /// Most of the requests that it gets.
    pub share: Share,
    /// When its time is over; `None`: it does not serve yet.
    pub until: Option<Time>,
    /// Its requests.
    pub new: Sample,
    /// Those of the old version.
    pub old: Sample,
    /// `None`: it is still being watched.
    pub verdict: Option<Verdict>,
    /// All of this in a line.
    pub summary: String,
}

impl CanaryStatus {
    /// `None`: the group's newest version has had none, or has failed.
    pub fn of(view: &View, group: &Name, now: Time) -> Option<CanaryStatus> {
        let wanted = view.groups.get(group)?;
        let (settings, canary) = (wanted.spec.update.canary?, super::record(view, group, wanted)?);
        let (until, figures) = (canary.since.map(|since| since.after(settings.length.0)), canary.figures);
        let summary = match (&canary.verdict, until) {
            (Some(verdict), _) => verdict.to_string(),
            (None, None) => "the canary does not serve yet".to_owned(),
            (None, Some(until)) if now < until => {
                format!("the canary has {} s left ({figures})", until.since(now).as_millis().div_ceil(1_000))
            }
            (None, Some(until)) if canary.read_at < Some(until) => {
                format!("the canary waits for the last figures of the proxies ({figures})")
            }
            (None, Some(_)) => format!("the canary's time is over, and it must be healthy to pass ({figures})"),
        };
        let share = view.assignments_of(group).find_map(|(_, it)| it.canary).unwrap_or(settings.share);
        let (group, verdict) = (group.clone(), canary.verdict.clone());
        Some(CanaryStatus { group, share, until, new: figures.new, old: figures.old, verdict, summary })
    }
}
