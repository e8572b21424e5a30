//! Waits for the cluster: up to a limit, through a restart of the agent, and never in silence for long.

use crate::exit::{Code, Failure, plain, say};
use std::time::{Duration, Instant};

/// A wait that has shown nothing for so long says what it waits for.
const SILENCE_MAX: Duration = Duration::from_secs(9);
/// How long the agent may be away, as for a restart.
const OUTAGE_MAX: Duration = Duration::from_secs(60);
/// A request that begins just before the limit still gets this time.
const LAST_LOOK_MAX: Duration = Duration::from_secs(2);
/// The pause between two looks is this fraction of the time so far, so that a short wait ends promptly.
const PAUSE_DIVISOR: u32 = 50;
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// Added after a failure, whose retry may be a login by ssh.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Paces a loop that looks at the cluster: each round makes a [`Wait::request`], and then a [`Wait::pause`].
pub struct Wait<'a> {
    began: Instant,
    limit: Duration,
    show: Box<dyn Fn(&str) + Send + Sync + 'a>,
    shown: String,
    shown_at: Instant,
}

/// The limit of a wait has passed.
#[derive(Debug, PartialEq, Eq)]
pub struct WaitTimeout;

impl<'a> Wait<'a> {
    /// A wait that begins now.
    pub fn up_to(limit: Duration) -> Wait<'a> {
        let now = Instant::now();
        let show = Box::new(|line: &str| say(format!("  {}", plain(line))));
        Wait { began: now, limit, show, shown: String::new(), shown_at: now }
    }

    /// A wait for work that the cluster bounds by itself.
    pub fn without_limit() -> Wait<'a> {
        Wait::up_to(Duration::MAX)
    }

    /// Gives its lines to `show`, in place of standard error.
    pub fn showing(self, show: impl Fn(&str) + Send + Sync + 'a) -> Wait<'a> {
        Wait { show: Box::new(show), ..self }
    }

    /// Shows a line of progress at once, unless it is the last one again.
    pub fn progress(&mut self, line: &str) {
        if line != self.shown {
            (self.show)(line);
            line.clone_into(&mut self.shown);
            self.shown_at = Instant::now();
        }
    }

    /// Sleeps until the next look. After a long silence it shows the `reason` of the wait.
    pub async fn pause(&mut self, reason: &str) -> Result<(), WaitTimeout> {
        let waited = self.began.elapsed();
        if waited >= self.limit {
            return Err(WaitTimeout);
        }
        if self.shown_at.elapsed() >= SILENCE_MAX {
            if reason == self.shown {
                (self.show)(&format!("  (still waiting, {} s in all)", waited.as_secs()));
                self.shown_at = Instant::now();
            }
            self.progress(reason);
        }
        tokio::time::sleep((waited / PAUSE_DIVISOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        Ok(())
    }

    /// Repeats a request while the agent is away, for up to a minute. The request must be safe to repeat.
    pub async fn request<T>(&mut self, request: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
        within(self.time_left(), self.repeat(request, OUTAGE_MAX)).await
    }

    /// Makes a request once. A hung agent cannot keep it far beyond the limit.
    pub async fn request_once<T>(&self, request: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        within(self.time_left(), request).await
    }

    /// Repeats a step up to the limit while it fails with `Unreachable` or `TimedOut`, and returns its last result.
    pub async fn retry<T>(mut self, step: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
        self.repeat(step, Duration::MAX).await
    }

    /// The time from now that the last look may take.
    fn time_left(&self) -> Duration {
        self.limit.saturating_sub(self.began.elapsed()).saturating_add(LAST_LOOK_MAX)
    }

    async fn repeat<T>(&mut self, step: impl AsyncFn() -> Result<T, Failure>, limit: Duration) -> Result<T, Failure> {
        let began = Instant::now();
        loop {
            let failure = match step().await {
                Err(failure) if matches!(failure.code, Code::Unreachable | Code::TimedOut) => failure,
                result => return result,
            };
            if began.elapsed() >= limit || self.pause(&format!("Waiting: {}", failure.summary())).await.is_err() {
                return Err(failure);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

async fn within<T>(time: Duration, request: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let response = tokio::time::timeout(time, request).await;
    response.unwrap_or_else(|_| Err(Failure::new(Code::TimedOut, "the agent did not respond before the wait ended")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::sync::Mutex;

    #[tokio::test]
    async fn only_an_outage_is_repeated_and_only_up_to_the_limit() {
        let tries = Cell::new(0);
        let fail = async |code, times| {
            tries.set(tries.get() + 1);
            if tries.get() <= times { Err(Failure::new(code, "no")) } else { Ok(()) }
        };
        assert_eq!(Wait::without_limit().request(async || fail(Code::Unreachable, 2).await).await, Ok(()));
        assert_eq!(tries.replace(0), 3);
        assert!(Wait::without_limit().request(async || fail(Code::Refused, 2).await).await.is_err());
        assert_eq!(tries.replace(0), 1);
        let late = Wait::up_to(Duration::ZERO).retry(async || fail(Code::Unreachable, 2).await).await;
        assert_eq!(late.map_err(|failure| failure.code), Err(Code::Unreachable));
    }

    #[tokio::test]
    async fn a_silence_is_broken_by_the_reason_and_then_by_the_time() {
        let lines = Mutex::new(Vec::new());
        let mut wait = Wait::without_limit().showing(|line| lines.lock().unwrap().push(line.trim().to_owned()));
        wait.pause("too early").await.unwrap();
        for _ in 0..2 {
            wait.shown_at -= SILENCE_MAX;
            wait.pause("web-1 starts").await.unwrap();
        }
        wait.progress("web-1 starts");
        let lines = lines.lock().unwrap();
        assert!(matches!(&lines[..], [first, second] if first == "web-1 starts" && second.starts_with("(still")));
    }
}
