//! Opening connections through a server that takes only so many at a time.
//!
//! `sshd` has `MaxStartups 10:30:100` by default: from ten connections on that have not logged in yet, it drops some
//! at random before it says a word. Hosts behind one jump host meet there. So no more than [`OPENING_MAX`] are opened
//! at a time where a jump host is known, and as soon as any connection is dropped; and one that was dropped is tried
//! again, which is safe because no command has begun.

use super::Ssh;
use super::folder::Log;
use super::run::{SharedConnection, stopped};
use crate::decide::Target;
use regrow_backoff::Backoff;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout};

/// Connections that are being opened at a time; two fewer than the ten from which `sshd` drops some.
const OPENING_MAX: usize = 8;
/// Time between two looks whether a connection is open.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Wait before the second try, doubled with each further one.
const FIRST_WAIT: Duration = Duration::from_millis(200);
const WAIT_MAX: Duration = Duration::from_secs(2);
/// Minimum tries, however long they take, if a server drops connections: it drops a third of those over its limit.
const TRIES_MIN: u32 = 8;
/// Tries when the connection ends without a reason, as with a `ProxyCommand` that fails.
const SILENT_TRIES: u32 = 3;
/// Part of the message of `ssh` when a server closes the connection before the identification exchange is complete.
const DROPPED: &str = "exchange_identification: ";
const RESET: &str = "reset by peer";

/// Limits how many connections are opened at a time.
#[derive(Debug)]
pub(super) struct Openings {
    permits: Arc<Semaphore>,
    /// Whether the limit applies.
    narrow: AtomicBool,
    /// Whether connections are known to go through another host or program.
    jump: AtomicBool,
    /// Set when the user's configuration has been asked for a jump host.
    asked: OnceCell<()>,
}

/// How often a host's server has hung up.
#[derive(Debug)]
pub(crate) struct ClosedConnections {
    since: Instant,
    tries: u32,
    /// Whether it is known to be a server that did it, and not the end of a program on the way.
    by_server: bool,
}

impl ClosedConnections {
    pub(super) fn new() -> ClosedConnections {
        ClosedConnections { since: Instant::now(), tries: 0, by_server: false }
    }
}

impl Openings {
    /// `jump`: whether it is known that connections go through another host.
    pub(super) fn new(jump: bool) -> Openings {
        Openings {
            permits: Arc::new(Semaphore::new(OPENING_MAX)),
            narrow: AtomicBool::new(jump),
            jump: AtomicBool::new(jump),
            asked: OnceCell::new(),
        }
    }

    fn is_narrow(&self) -> bool {
        self.narrow.load(Ordering::Relaxed)
    }

    async fn enter(&self) -> Option<OwnedSemaphorePermit> {
        self.permits.clone().acquire_owned().await.ok()
    }
}

/// One connection on its way; the next one may open when it is dropped.
#[derive(Debug)]
pub(super) struct Opening {
    _permit: OwnedSemaphorePermit,
    until: Instant,
}

impl Opening {
    /// Returns when the connection is open, or has had its time.
    pub(super) async fn ended(&self, log: &Log) {
        while !log.has_login() && Instant::now() < self.until {
            sleep(LOOK_EVERY).await;
        }
    }
}

/// Whether a message of `ssh` says that the server hung up before anything was said.
pub(super) fn is_dropped(reason: &str) -> bool {
    reason.contains(DROPPED)
}

/// Whether options lead through another host.
pub(super) fn is_jump(options: &[String]) -> bool {
    options.iter().any(|option| option.starts_with("-J") || option.to_ascii_lowercase().contains("proxy"))
}

impl Ssh {
    /// Waits for its turn to open a connection. `None`: any number may open, or this one is open already.
    pub(super) async fn opening(&self, target: &Target) -> Option<Opening> {
        if target.local {
            return None;
        }
        self.openings.asked.get_or_init(|| self.ask_for_jump(target)).await;
        if !self.openings.is_narrow() || self.is_kept(target).await == SharedConnection::Yes {
            return None;
        }
        let permit = self.openings.enter().await?;
        Some(Opening { _permit: permit, until: Instant::now() + self.settings.connect_timeout })
    }

    /// Asks `ssh` whether it goes to a host through another one. One host speaks for all: hosts of one run are mostly in
    /// one network, and where they are not, the first connection that is dropped tells.
    async fn ask_for_jump(&self, target: &Target) {
        let mut command = super::program();
        command.arg("-G").args(self.arguments(target, Path::new("/dev/null"), false));
        command.stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        if let Ok(Ok(output)) = timeout(self.settings.connect_timeout, command.output()).await {
            let text = String::from_utf8_lossy(&output.stdout);
            if text.lines().any(|line| line.starts_with("proxyjump ") || line.starts_with("proxycommand ")) {
                self.openings.jump.store(true, Ordering::Relaxed);
                self.openings.narrow.store(true, Ordering::Relaxed);
            }
        }
    }

    /// Waits until a server that dropped a connection takes one. `None`: it does now, try again.
    ///
    /// Otherwise returns the reason. A jump host that refuses the login, or cannot reach the host, looks the same from
    /// here. Its error can only be read from a separate connection, so this opens one that runs `true`.
    pub(crate) async fn dropped(&self, target: &Target, reason: &str, drops: &mut ClosedConnections) -> Option<String> {
        self.openings.narrow.store(true, Ordering::Relaxed);
        // A connection lost on the way looks like one that the server closed, but only a server can reset it.
        drops.by_server |= reason.contains(RESET) || !self.openings.jump.load(Ordering::Relaxed);
        loop {
            let patient = drops.tries < TRIES_MIN || drops.since.elapsed() < self.settings.connect_timeout;
            if !(drops.by_server && patient || drops.tries < SILENT_TRIES) {
                return Some(reason.to_owned());
            }
            sleep(Backoff::new(FIRST_WAIT, WAIT_MAX).after(drops.tries + 1)).await;
            drops.tries += 1;
            let log = self.folder.log();
            let mut command = super::program();
            command.args(["-o", "ControlPath=none", "-o", "ControlMaster=no"]);
            command.args(self.arguments(target, log.path(), false)).arg("true");
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
            let permit = self.openings.enter().await;
            let Ok(Ok(output)) = timeout(self.settings.connect_timeout * 2, command.output()).await else { continue };
            drop(permit);
            if !stopped(output.status) {
                drops.by_server = true;
                return None;
            }
            let said = log.reason().unwrap_or_default();
            if !is_dropped(&said) {
                return Some(if said.is_empty() { reason.to_owned() } else { said });
            }
            let way = String::from_utf8_lossy(&output.stderr);
            if way.contains(DROPPED) || said.contains(RESET) {
                drops.by_server = true;
                continue;
            }
            let mut lines = way.lines().map(str::trim).filter(|line| !line.is_empty());
            if let Some(last) = lines.clone().rfind(|line| !line.starts_with("stdio forwarding")).or(lines.next()) {
                return Some(format!("on the way there: {last}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows which messages mean that nothing had begun, and which options lead through a host that all share.
    #[test]
    fn messages_and_options_are_told_apart() {
        assert!(is_dropped("kex_exchange_identification: read: Connection reset by peer"));
        assert!(is_dropped("ssh_exchange_identification: Connection closed by remote host"));
        assert!(!is_dropped("connect to host db1 port 22: Connection refused"));
        let jump = |text: &str| is_jump(&text.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert!(jump("-C -J bastion") && jump("ProxyJump=bastion") && jump("-o proxycommand=nc") && !jump("-o Port=1"));
    }
}
