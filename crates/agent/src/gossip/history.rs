//! The history of each member, for `explain node/NAME`: its newest events, with their reasons.

use crate::api::membership::TimedEvent;
use regrow_gossip::{Event, Evidence};
use regrow_model::Time;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use tokio::sync::broadcast;

/// Events kept per member.
const KEPT_PER_MEMBER: usize = 64;
/// Members that something is kept about; the one that was silent for longest goes first.
const MEMBERS_MAX: usize = 4_096;

/// When, and what.
type Line = (Time, String);

/// The newest happenings by member. A cheap clone.
#[derive(Clone, Debug, Default)]
pub struct MemberHistory {
    kept: Arc<Mutex<BTreeMap<String, VecDeque<Line>>>>,
}

impl MemberHistory {
    /// Keeps what happens, until nothing can any more.
    pub async fn follow(self, mut events: broadcast::Receiver<Arc<TimedEvent>>) {
        loop {
            match events.recv().await {
                Ok(event) => self.keep(&event),
                Err(broadcast::error::RecvError::Lagged(_)) => {}
                Err(broadcast::error::RecvError::Closed) => return,
            }
        }
    }

    /// Keeps one.
    pub fn keep(&self, event: &TimedEvent) {
        let Some((name, text)) = about(&event.event) else { return };
        let Ok(mut kept) = self.kept.lock() else { return };
        if !kept.contains_key(&name) && kept.len() >= MEMBERS_MAX {
            let oldest =
                kept.iter().min_by_key(|(_, lines)| lines.back().map(|(at, _)| *at)).map(|(name, _)| name.clone());
            oldest.map(|name| kept.remove(&name));
        }
        let lines = kept.entry(name).or_default();
        if lines.len() >= KEPT_PER_MEMBER {
            lines.pop_front();
        }
        lines.push_back((at(event), text));
    }

    /// The history of a member, oldest first.
    pub fn of(&self, name: &str) -> Vec<Line> {
        let kept = self.kept.lock();
        kept.ok().and_then(|kept| kept.get(name).map(|lines| lines.iter().cloned().collect())).unwrap_or_default()
    }
}

fn at(event: &TimedEvent) -> Time {
    let since = event.at.duration_since(UNIX_EPOCH).unwrap_or_default();
    Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Why a member was suspected or declared dead, for people.
pub(crate) fn reason(evidence: Evidence) -> &'static str {
    match evidence {
        Evidence::NoAck => "no answer came, direct, through others or over TCP",
        Evidence::Refused => "it refused a TCP connection: its process is gone",
        Evidence::RefusedTwice => "two members had their TCP connections refused: its process is gone",
        Evidence::NotRefuted => "it was suspected and did not respond in time",
        Evidence::Told => "reported by another member",
        Evidence::AddressTaken => "another member has taken its address",
    }
}

fn about(event: &Event) -> Option<(String, String)> {
    Some(match event {
        Event::Member { change, member, by, evidence } => {
            let by = by.as_ref().map(|by| format!(", according to {by}")).unwrap_or_default();
            let why = evidence.map(|evidence| format!(": {}", reason(evidence))).unwrap_or_default();
            (member.name.clone(), format!("{} at {}{by}{why}", change.as_str(), member.address))
        }
        Event::Suspected { name, by, evidence } => (name.clone(), format!("suspected by {by}: {}", reason(*evidence))),
        Event::Refuted { name } => (name.clone(), "denied the suspicion: it is running".to_owned()),
        Event::ProbeFailed { name, asked, nacks, refused } => {
            let refused = if *refused { ", TCP refused" } else { "" };
            (
                name.clone(),
                format!(
                    "no answer to a direct probe; {asked} other members were asked to probe it, {nacks} of them got no answer{refused}"
                ),
            )
        }
        Event::UdpBlocked { name } => (name.clone(), "TCP works, but UDP packets do not arrive".to_owned()),
        Event::Quarantined { name, returns, .. } => {
            (name.clone(), format!("in quarantine: it has come back {returns} times after failure"))
        }
        Event::Released { name } => (name.clone(), "its quarantine is over".to_owned()),
        Event::NameClaimed { name, known, claimed } => {
            (name.clone(), format!("its name is at {known} and is claimed at {claimed}"))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows that both bounds hold and that the newest stays.
    #[test]
    fn bounded() {
        let history = MemberHistory::default();
        let keep = |name: String, second: u64| {
            let at = UNIX_EPOCH + std::time::Duration::from_secs(second);
            history.keep(&TimedEvent { at, event: Event::Refuted { name } });
        };
        (0..100).for_each(|second| keep("a".to_owned(), second));
        assert_eq!(history.of("a").len(), KEPT_PER_MEMBER);
        (0..MEMBERS_MAX as u64).for_each(|number| keep(format!("n{number}"), 1_000 + number));
        assert!(history.of("a").is_empty(), "it was silent for longest");
        assert_eq!(history.of(&format!("n{}", MEMBERS_MAX - 1)).len(), 1);
    }
}
