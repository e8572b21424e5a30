//! Checks that look inside a container.
//!
//! Those that need Docker have no result while it does not answer: with `live-restore`, containers serve during its restart.

use super::{Containers, engine};
use crate::output::Output;
use bollard::Docker;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bollard::models::HealthStatusEnum;
use futures_util::StreamExt;
use nix::sys::signal::Signal;
use regrow_model::observed::WorldErrorKind;
use regrow_model::{InstanceId, limits};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Docker's default.
const HEALTHCHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a check has passed, and what it said; `None`: it could not be run.
type CheckResult = Option<(bool, String)>;

impl Containers {
    /// Whether an instance is a container that is paused.
    pub(crate) fn is_paused(&self, instance: &InstanceId, incarnation: u64) -> bool {
        self.watched(instance, incarnation).is_some_and(|watched| watched.paused.load(Ordering::Relaxed))
    }

    /// Why a container's program cannot get connections to its published port, which Docker accepts all the same. `None`:
    /// it can, or the instance is no such container.
    pub(crate) fn why_unreachable(&self, instance: &InstanceId, incarnation: u64) -> Option<String> {
        let watched = self.watched(instance, incarnation)?;
        let port = watched.state.port?;
        let listeners = crate::port::listeners_of(watched.container.process.pid)?;
        let all = || listeners.iter().map(|(address, _)| address);
        let addresses: Vec<_> = all().filter(|address| address.port() == port).map(|address| address.ip()).collect();
        // Docker's own resolver listens on a loopback address.
        let other = all().find(|address| !address.ip().is_loopback());
        match addresses.first() {
            _ if addresses.iter().any(|address| !address.is_loopback()) => None,
            Some(address) => Some(format!("the program listens only on {address} inside the container: use 0.0.0.0")),
            None if let Some(other) = other => Some(format!(
                "nothing listens on port {port} inside the container; the program listens on port {}",
                other.port()
            )),
            None => Some(format!("nothing listens on port {port} inside the container")),
        }
    }

    /// Runs a command inside. It passes if it exits with 0.
    pub async fn exec(
        &self,
        instance: &InstanceId,
        incarnation: u64,
        command: &[String],
        timeout: Duration,
    ) -> CheckResult {
        let id = self.container(instance, incarnation)?.id.to_string();
        let client = self.engine.client().await.ok()?;
        run(&client, &id, command, timeout).await.map_or_else(|source| refusal("cannot run it", &source), Some)
    }

    /// Runs the image's `HEALTHCHECK` now: Docker's own first run comes only after its interval. An instance that has none
    /// passes.
    pub(crate) async fn run_healthcheck(&self, instance: &InstanceId, incarnation: u64) -> CheckResult {
        let without = Some((true, "its port accepts connections".to_owned()));
        let Some(container) = self.container(instance, incarnation) else { return without };
        let config = engine::inspect(&self.engine.client().await.ok()?, &container.id.to_string()).await.ok()?.config?;
        let healthcheck = config.healthcheck.unwrap_or_default();
        let shell = config.shell.unwrap_or_else(|| vec!["/bin/sh".to_owned(), "-c".to_owned()]);
        let command = match healthcheck.test.unwrap_or_default().split_first() {
            Some((form, words)) if form == "CMD" => words.to_vec(),
            Some((form, line)) if form == "CMD-SHELL" => [&shell, line].concat(),
            _ => return without,
        };
        let nanoseconds = healthcheck.timeout.map(i64::unsigned_abs).filter(|timeout| *timeout > 0);
        let timeout = nanoseconds.map_or(HEALTHCHECK_TIMEOUT, Duration::from_nanos);
        let (passing, output) = self.exec(instance, incarnation, &command, timeout).await?;
        if passing {
            return Some((true, "its HEALTHCHECK passes".to_owned()));
        }
        let starts_slowly = healthcheck.start_period.is_some_and(|period| period > 0);
        let advice = if starts_slowly { " (for a slow start, raise `grace` and `update.health_within`)" } else { "" };
        Some((false, format!("its HEALTHCHECK fails{advice}: {output}")))
    }

    /// The result of the image's `HEALTHCHECK`, as Docker reports it.
    pub async fn health(&self, instance: &InstanceId, incarnation: u64) -> CheckResult {
        let id = self.container(instance, incarnation)?.id.to_string();
        let health = match engine::inspect(&self.engine.client().await.ok()?, &id).await {
            Ok(container) => container.state?.health.unwrap_or_default(),
            Err(source) => return refusal("cannot inspect its container", &source),
        };
        let last = health.log.and_then(|mut log| log.pop()?.output).unwrap_or_default();
        let last = regrow_text::truncated(last.trim(), limits::OUTPUT_BYTES_MAX);
        let said = |state: &str| if last.is_empty() { state.to_owned() } else { format!("{state}: {last}") };
        match health.status {
            Some(HealthStatusEnum::HEALTHY) => Some((true, said("healthy"))),
            Some(HealthStatusEnum::UNHEALTHY) => Some((false, said("unhealthy"))),
            // Also after a restart of Docker, so it must not take a healthy instance out of rotation.
            Some(HealthStatusEnum::STARTING) => None,
            Some(HealthStatusEnum::NONE | HealthStatusEnum::EMPTY) | None => {
                Some((false, "its image has no HEALTHCHECK: use another check, such as `exec`".to_owned()))
            }
        }
    }
}

fn refusal(what: &str, source: &bollard::errors::Error) -> CheckResult {
    let refusal = engine::refused(what, source);
    (refusal.kind != WorldErrorKind::Unavailable).then_some((false, refusal.text))
}

async fn run(
    client: &Docker,
    id: &str,
    command: &[String],
    timeout: Duration,
) -> Result<(bool, String), bollard::errors::Error> {
    let options = CreateExecOptions {
        cmd: Some(command.to_vec()),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        ..CreateExecOptions::default()
    };
    let exec = client.create_exec(id, options).await?.id;
    let mut output = Output::new(limits::OUTPUT_BYTES_MAX);
    if let StartExecResults::Attached { output: mut pieces, input: _input } = client.start_exec(&exec, None).await? {
        let read = async {
            while let Some(Ok(piece)) = pieces.next().await {
                output.add(piece.as_ref());
            }
        };
        let _ = tokio::time::timeout(timeout, read).await;
    }
    let state = client.inspect_exec(&exec).await?;
    match state.exit_code.filter(|_| state.running != Some(true)) {
        Some(0) => Ok((true, output.text())),
        Some(code) => {
            Ok((false, format!("exit code {code}: {}", output.text()).trim_end_matches([':', ' ']).to_owned()))
        }
        None => {
            // Docker leaves it running, and each check would add another one. It leads a process group.
            let pid = state.pid.and_then(|pid| u32::try_from(pid).ok()).filter(|pid| *pid > 0);
            if let Some(stat) = pid.and_then(|pid| crate::proc::stat(pid).ok().flatten()) {
                let _ = crate::signal::send_group(stat.id, Signal::SIGKILL);
            }
            Ok((false, format!("no answer within {timeout:?}")))
        }
    }
}
