//! The cut-over: pauses the source's writers, waits until the target has all writes, and switches the endpoint.
//!
//! Everything that takes long is done before the pause. If something fails before the switch, the pause ends and the migration goes on.

use regrow_sys::clock::now_ms;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use regrow_redis_client::connection::Connection;
use regrow_redis_client::resp::Command;
use tokio::process::Command as Program;
use tokio::time::{Instant, timeout};

use crate::compare::Extent;
use crate::proxy::AdminClient;

use super::error::MigrateError;
use super::options::Keys;

use super::reverse::{ReverseSetup, SwitchPoint, Switched, send_away, switch};
use super::run::MigrationHandle;
use super::verify::{Comparison, Verifier};

/// How a cut-over goes about it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct CutOver {
    /// How long the source's writers may be paused, in milliseconds; beyond it the cut-over is given up. Default 10 s.
    pub pause_max_ms: u64,
    /// Shell command that switches the endpoint.
    pub switch_with: Option<String>,
    /// Admin socket of the proxy that clients use: it holds their commands during the pause, and is switched to the target.
    pub proxy: Option<PathBuf>,
    /// Whether there is to be reverse replication; only with a proxy. Then late writes are not migrated: connections that did not come
    /// by the proxy are closed instead.
    pub way_back: bool,
    /// How long late writes to the source are still migrated, in milliseconds. Default 2 s.
    pub linger_ms: u64,
}

/// The result of a cut-over.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct CutOverReport {
    /// Milliseconds for which writers were paused.
    pub paused_ms: u64,
    /// The comparison of the keys written last.
    pub tail: Comparison,
    /// Writes that came to the source after the switch, and were migrated.
    pub late_writes: u64,
}

/// Source and target are the same.
struct Synced {
    tail: Comparison,
    near: Option<Keys>,
}

impl MigrationHandle {
    /// Cuts over. The feeds run on; when this is done they can be stopped and the migration finished. `reverse`: for reverse replication.
    pub async fn cut_over(
        &self,
        plan: &CutOver,
        tolerance_ms: u64,
        mut reverse: Option<&mut ReverseSetup>,
        say: &mut (dyn FnMut(&str) + Send),
    ) -> Result<CutOverReport, MigrateError> {
        self.caught_up().await?;
        if let Some(reverse) = reverse.as_deref_mut() {
            say("attaching to the target for the way back");
            reverse.prepare(&self.shared).await?;
        }
        say("releasing expiries");
        let released_from = now_ms();
        self.restore_far_expiries().await?;
        self.caught_up().await?;
        let mut links = self.shared.source.links().await?;
        say("pausing the source's writers");
        let began = Instant::now();
        let proxy = plan.proxy.as_ref().map(AdminClient::new);
        let result = self
            .under_pause(plan, proxy.as_ref(), &mut links, tolerance_ms, released_from, reverse.as_deref_mut())
            .await;
        if let Some(proxy) = &proxy {
            // It may never have been paused, or the pause is over by itself.
            let _ = proxy.resume().await;
        }
        let mut paused_ms = millis(began);
        if result.is_ok() && reverse.is_some() {
            // A link that is broken ends the pause with it.
            let _ = send_away(&mut links).await;
        }
        let unpaused = unpause(&mut links).await;
        if proxy.is_none() {
            paused_ms = millis(began);
        }
        match result {
            Ok((tail, written)) => {
                unpaused?;
                let mut late_writes = 0;
                if reverse.is_none() {
                    tokio::time::sleep(Duration::from_millis(plan.linger_ms)).await;
                    self.caught_up().await?;
                    late_writes = self.status().writes.saturating_sub(written);
                }
                Ok(CutOverReport { paused_ms, tail, late_writes })
            }
            // Clients may be at the target, whose expiries are theirs then.
            Err(error @ MigrateError::SwitchUnknown(_)) => Err(error),
            Err(error) => {
                say("given up: the source's writers go on");
                self.defer_expiries().await?;
                Err(error)
            }
        }
    }

    /// From the pause to the switch.
    async fn under_pause(
        &self,
        plan: &CutOver,
        proxy: Option<&AdminClient>,
        links: &mut [Connection],
        tolerance_ms: u64,
        released_from: u64,
        reverse: Option<&mut ReverseSetup>,
    ) -> Result<(Comparison, u64), MigrateError> {
        let (began, within) = (Instant::now(), Duration::from_millis(plan.pause_max_ms));
        if let Some(proxy) = proxy {
            proxy.pause(within / 2, within).await?;
        }
        pause(links, plan.pause_max_ms).await?;
        let too_late = || MigrateError::Patience {
            after: within,
            why: "the target was not in step within the longest pause allowed".to_owned(),
        };
        let left = || within.saturating_sub(began.elapsed());
        let step = timeout(left(), self.synced(tolerance_ms)).await.map_err(|_| too_late())??;
        let written = self.status().writes;
        let Some(proxy) = proxy else {
            if let Some(command) = &plan.switch_with {
                run(command, left()).await?;
            }
            return Ok((step.tail, written));
        };
        let mut reverse = reverse;
        if let (Some(reverse), Some(socket)) = (reverse.as_deref_mut(), &plan.proxy) {
            let still = Arc::clone(&self.shared.gate).write_owned().await;
            let at = SwitchPoint { near: step.near, released_from, still };
            timeout(left(), reverse.begin(&self.shared, at, socket)).await.map_err(|_| too_late())??;
        }
        // Not broken off by us: a proxy whose pause is over refuses.
        match switch(proxy, &self.shared.target).await {
            Switched::Yes => {
                // Clients are at the target now, whether this can be noted or not: without the note the proxy is asked.
                let _ = reverse.map_or(Ok(()), |reverse| reverse.end(true));
                Ok((step.tail, written))
            }
            Switched::No(error) => {
                reverse.map_or(Ok(()), |reverse| reverse.end(false))?;
                Err(error.into())
            }
            Switched::Unknown(error) => Err(MigrateError::SwitchUnknown(regrow_sys::error::with_causes(&error))),
        }
    }

    /// Under the pause: drain, compare the tail, release what is held.
    async fn synced(&self, tolerance_ms: u64) -> Result<Synced, MigrateError> {
        self.reach(&self.positions().await?).await?;
        let recent = self.shared.recent().into_iter().collect();
        let verifier = Verifier::new(&self.shared, self.slots.clone(), Extent::All, tolerance_ms, true);
        let tail = verifier.only(recent).await?;
        if let Some(found) = tail.differences.first() {
            return Err(MigrateError::refused(
                format!("the keys written last are not the same: {}: {}", found.key, found.what),
                "the source serves on; look at the key on both sides",
            ));
        }
        let near = self.shared.near.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.restore_near_expiries().await?;
        Ok(Synced { tail, near })
    }
}

fn millis(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

async fn pause(links: &mut [Connection], ms: u64) -> Result<(), MigrateError> {
    for link in links {
        link.ok(&Command::new("CLIENT PAUSE").number(ms).arg("WRITE")).await?;
    }
    Ok(())
}

async fn unpause(links: &mut [Connection]) -> Result<(), MigrateError> {
    for link in links {
        link.ok(&Command::new("CLIENT UNPAUSE")).await?;
    }
    Ok(())
}

/// Runs the command that switches the endpoint; it must end well before the pause does.
async fn run(command: &str, within: Duration) -> Result<(), MigrateError> {
    let mut shell = Program::new("sh");
    shell.arg("-c").arg(command).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let output = match timeout(within, shell.output()).await {
        Ok(output) => output.map_err(|error| MigrateError::Switch(error.to_string()))?,
        Err(_) => return Err(MigrateError::Switch("the command took longer than the pause may be".to_owned())),
    };
    if output.status.success() {
        return Ok(());
    }
    let said: String = String::from_utf8_lossy(&output.stderr).trim().chars().take(300).collect();
    Err(MigrateError::Switch(format!("the command ended with {}: {said}", output.status)))
}
