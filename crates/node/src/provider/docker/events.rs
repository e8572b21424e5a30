//! Docker's events about one container: it is paused, has run out of memory, has ended.
//!
//! Each connection asks for the events from the last seen time on, so that an agent also learns how a container ended that
//! somebody has removed meanwhile. Docker keeps only 256 events and none over its own restart, so each connection also asks
//! for the container's state.

use super::engine::{self, Engine, RECONNECT_EVERY, status};
use super::record::State;
use crate::clock::now;

use bollard::models::ContainerStateStatusEnum;
use bollard::query_parameters::EventsOptionsBuilder;
use futures_util::StreamExt;
use regrow_model::Time;
use regrow_model::process::{Exit, ExitReason};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A container can survive a signal, or the loss of one process. An end that comes later than this has another reason.
const REASON_COUNTS_FOR: Duration = Duration::from_secs(15);
/// Podman 4 filters by its own word `died`, and then calls the event `die`.
const EVENTS: [&str; 6] = ["die", "died", "kill", "oom", "pause", "unpause"];

/// Follows the events of a container until its end, and returns how it ended; `None`: Docker does not say.
pub(super) async fn follow(engine: Engine, container: String, state: State, paused: Arc<AtomicBool>) -> Option<Exit> {
    let mut follower = Follower { container, last_seen: state.since, reason: None, paused };
    loop {
        let is_over = state.alive().is_none();
        if let Some(code) = follower.read(&engine).await {
            return Some(exit(code, follower.reason));
        }
        if is_over {
            return None;
        }
        tokio::time::sleep(RECONNECT_EVERY).await;
    }
}

struct Follower {
    container: String,
    last_seen: Time,
    reason: Option<ExitReason>,
    paused: Arc<AtomicBool>,
}

impl Follower {
    /// One connection. Returns the exit code; `None`: the connection has ended first.
    async fn read(&mut self, engine: &Engine) -> Option<i32> {
        let client = engine.client().await.ok()?;
        let filters = [("container", vec![self.container.as_str()]), ("event", EVENTS.to_vec())];
        let mut options =
            EventsOptionsBuilder::default().filters(&HashMap::from(filters)).since(&seconds(self.last_seen));
        match engine::inspect(&client, &self.container).await {
            Ok(container) => {
                let state = container.state?;
                self.paused.store(state.paused == Some(true), Ordering::Relaxed);
                // Docker gives the exit code 0 to a container that never ran.
                if state.status == Some(ContainerStateStatusEnum::CREATED) {
                    return None;
                }
                if state.running == Some(false) {
                    self.reason = (state.oom_killed == Some(true)).then_some(ExitReason::OutOfMemory);
                    return i32::try_from(state.exit_code?).ok();
                }
            }
            Err(source) if status(&source) == Some(404) => options = options.until(&seconds(now())),
            Err(_) => return None,
        }
        let mut events = client.events(Some(options.build()));
        loop {
            let event = events.next().await?.ok()?;
            let at = event.time_nano.map_or(self.last_seen, |nanos| Time(nanos.unsigned_abs() / 1_000_000));
            self.reason.take_if(|_| at > self.last_seen.after(REASON_COUNTS_FOR));
            self.last_seen = at;
            match event.action.as_deref() {
                Some("die") => return event.actor?.attributes?.get("exitCode")?.parse().ok(),
                Some("oom") => self.reason = Some(ExitReason::OutOfMemory),
                Some("kill") => self.reason = Some(ExitReason::StoppedByDocker),
                action => self.paused.store(action == Some("pause"), Ordering::Relaxed),
            }
        }
    }
}

fn seconds(time: Time) -> String {
    format!("{}.{:03}000000", time.0 / 1_000, time.0 % 1_000)
}

fn exit(code: i32, reason: Option<ExitReason>) -> Exit {
    // As shells say it: 128 and the number of the signal.
    let signal = (129..=128 + 31).contains(&code).then(|| code - 128);
    let reason = reason.filter(|reason| *reason != ExitReason::OutOfMemory || signal == Some(9));
    Exit { code: signal.is_none().then_some(code), signal, at: now(), reason, tail: String::new() }
}
