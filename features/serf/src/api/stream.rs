//! Records that follow a request: events, lines of the log, responses to a query.

use super::body;
use regrow_agent::api::membership::{QueryAnswer, TimedEvent};
use regrow_gossip::{Choice, Event};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::time::Instant;

/// The queue of records for the client.
pub(super) type Records = mpsc::Sender<Vec<u8>>;

/// Puts a record into the client's queue. If the queue is full, the record is lost. Returns whether the client is still
/// connected.
fn offer(records: &Records, record: Vec<u8>, lost: &mut u64) -> bool {
    match records.try_send(record) {
        Ok(()) => true,
        Err(TrySendError::Full(_)) => {
            *lost += 1;
            // Logged at 1, 2, 4, 8 …, so that a client that reads nothing does not fill the log.
            if lost.is_power_of_two() {
                tracing::warn!("an RPC client reads too slowly: {lost} records of its stream are lost");
            }
            true
        }
        Err(TrySendError::Closed(_)) => false,
    }
}

/// Events that may be coalesced are sent when no further ones arrive for this time. Source: Serf's agent,
/// `UserQuiescentPeriod`.
const QUIET: Duration = Duration::from_secs(1);
/// Longest time that they wait. Source: Serf's agent, `UserCoalescePeriod`.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// User events that may be coalesced. The newest of each name waits until no further ones arrive.
#[derive(Default)]
struct Coalesced {
    /// In the order in which their names first arrived.
    waiting: Vec<Arc<TimedEvent>>,
    since: Option<Instant>,
    due: Option<Instant>,
}

impl Coalesced {
    /// Keeps an event that may be coalesced; returns any other.
    fn take(&mut self, event: Arc<TimedEvent>, now: Instant) -> Option<Arc<TimedEvent>> {
        let Event::User { name, ltime, coalesce: true, .. } = &event.event else { return Some(event) };
        let same =
            |other: &&mut Arc<TimedEvent>| matches!(&other.event, Event::User { name: known, .. } if known == name);
        match self.waiting.iter_mut().find(same) {
            None => self.waiting.push(event),
            Some(other) => {
                if matches!(&other.event, Event::User { ltime: known, .. } if known <= ltime) {
                    *other = event;
                }
            }
        }
        let since = *self.since.get_or_insert(now);
        self.due = Some((now + QUIET).min(since + WAIT_MAX));
        None
    }

    /// The events that wait, when it is time to send them.
    async fn next(&mut self) -> Vec<Arc<TimedEvent>> {
        match self.due {
            Some(due) => tokio::time::sleep_until(due).await,
            None => std::future::pending().await,
        }
        std::mem::take(self).waiting
    }
}

/// Sends the events that one of `choices` selects.
pub(super) async fn events(
    seq: u64,
    choices: Vec<Choice>,
    mut events: broadcast::Receiver<Arc<TimedEvent>>,
    records: Records,
) {
    let (mut lost, mut coalesced) = (0, Coalesced::default());
    loop {
        let ready = tokio::select! {
            event = events.recv() => match event {
                Ok(event) if choices.iter().any(|choice| choice.takes(&event.event)) => {
                    coalesced.take(event, Instant::now()).into_iter().collect()
                }
                Ok(_) => continue,
                Err(RecvError::Lagged(count)) => {
                    lost += count;
                    continue;
                }
                Err(RecvError::Closed) => return,
            },
            ready = coalesced.next() => ready,
        };
        for event in ready {
            if let Some(record) = body::event(seq, &event.event)
                && !offer(&records, record, &mut lost)
            {
                return;
            }
        }
    }
}

/// Sends lines of the log of at least this level: the `recent` ones, then new ones.
pub(super) async fn log(
    seq: u64,
    level: tracing::Level,
    recent: Vec<(tracing::Level, String)>,
    mut lines: broadcast::Receiver<Arc<(tracing::Level, String)>>,
    records: Records,
) {
    let mut lost = 0;
    if !recent
        .iter()
        .filter(|line| line.0 <= level)
        .all(|line| offer(&records, body::log(seq, line.1.trim_end()), &mut lost))
    {
        return;
    }
    loop {
        match lines.recv().await {
            Ok(line) if line.0 <= level => {
                if !offer(&records, body::log(seq, line.1.trim_end()), &mut lost) {
                    return;
                }
            }
            Ok(_) => {}
            Err(RecvError::Lagged(count)) => lost += count,
            Err(RecvError::Closed) => return,
        }
    }
}

/// Sends the responses to a query, and then its end.
pub(super) async fn answers(seq: u64, mut answers: mpsc::Receiver<QueryAnswer>, records: Records) {
    while let Some(answer) = answers.recv().await {
        let record = match answer {
            QueryAnswer::Ack { from } => body::answer(seq, "ack", &from, b""),
            QueryAnswer::Reply { from, payload } => body::answer(seq, "response", &from, &payload),
        };
        if records.send(record).await.is_err() {
            return;
        }
    }
    let _ = records.send(body::answer(seq, "done", "", b"")).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str, ltime: u64, coalesce: bool) -> Arc<TimedEvent> {
        let event = Event::User { ltime, name: name.to_owned(), payload: Vec::new(), coalesce };
        Arc::new(TimedEvent { at: std::time::SystemTime::UNIX_EPOCH, event })
    }

    /// The newest event of each name waits until there was none for a second, and three seconds at most. Others do not
    /// wait.
    #[test]
    fn the_newest_of_a_name_stays() {
        let (mut coalesced, begun) = (Coalesced::default(), Instant::now());
        assert!(coalesced.take(user("deploy", 1, false), begun).is_some());
        for (at, name, ltime) in [(0, "deploy", 2), (500, "other", 3), (2_500, "deploy", 5), (2_600, "deploy", 4)] {
            assert!(coalesced.take(user(name, ltime, true), begun + Duration::from_millis(at)).is_none());
        }
        let waiting: Vec<_> = coalesced.waiting.iter().map(|event| event.event.clone()).collect();
        assert_eq!(waiting, [user("deploy", 5, true).event.clone(), user("other", 3, true).event.clone()]);
        assert_eq!(coalesced.due, Some(begun + WAIT_MAX));
    }
}
