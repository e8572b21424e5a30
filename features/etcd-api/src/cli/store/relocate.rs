//! `store move`.

use crate::cluster_id::record_cluster_id;
use clap::Args;
use regrow_agent::STORE_SOCKET;
use regrow_client::credentials::{Endpoints, data_folder};
use regrow_client::exit::{Code, Failure, print_json, say};
use regrow_client::progress;
use regrow_client::store_target::{StoreTarget, failed};
use regrow_store::Remote;
use regrow_store::relocate::{MoveError, Mover, Progress, StoreAddress};
use regrow_text::size;
use serde_json::json;
use std::net::SocketAddr;
use std::path::Path;

/// Move the store to an etcd cluster or to another agent, while in use
///
/// Copies all keys, follows new writes, verifies every key, pauses writes for a moment,
/// and then switches all agents to the new store. If the command is interrupted before
/// the switch, the old store stays in use. Run it again to continue.
///
/// If `--to` has other URLs of the same store, only its address changes: all agents
/// use the new one.
///
/// `--to hosted` moves the store to the agent on this machine, for example back from an
/// etcd cluster.
///
/// Examples:
///   regrow store move --to http://10.0.0.1:2379,http://10.0.0.2:2379 --dry-run
///   regrow store move --to http://10.0.0.1:2379,http://10.0.0.2:2379
///   regrow store move --to hosted
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Move {
    /// The new store: URLs of an etcd cluster, or `hosted` for the agent on this machine
    #[arg(long, value_name = "URL[,URL]|hosted")]
    to: String,
    /// Check both stores and print what would be moved, without moving it
    #[arg(long)]
    dry_run: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) store: StoreTarget,
}

impl Move {
    /// A move to an etcd cluster.
    pub(super) fn to(to: String, json: bool, store: StoreTarget) -> Move {
        Move { to, dry_run: false, json, store }
    }

    pub(super) async fn run(&self, source: &Remote, data: Option<&Path>) -> Result<(), Failure> {
        let (target, to) = self.target(data)?;
        let urls = to.urls.join(",");
        let mover = Mover::new(source.clone(), target, to, uuid()?, who());
        if self.dry_run {
            let check = match mover.check().await {
                Err(MoveError::Same) => return self.readdressed(&urls),
                check => check.map_err(refused)?,
            };
            if self.json {
                return print_json(&json!({
                    "to": urls, "dry_run": true, "revision": check.revision.0, "keys": check.keys, "bytes": check.bytes,
                    "leases": check.leases, "target_revision": check.target_revision.0, "raise": check.raise,
                    "resumed": check.resumed,
                }));
            }
            let resumed = if check.resumed { ", continuing an earlier copy" } else { "" };
            say(format!(
                "Would move {} keys ({}), {} leases at revision {} to {urls}{resumed}\n\
                 The target is at revision {}: {} small writes would first raise it above that of the store",
                check.keys,
                size(check.bytes),
                check.leases,
                check.revision,
                check.target_revision,
                check.raise
            ));
            return Ok(());
        }
        // Copied with the rest, so that clients of the agents' etcd API find the same cluster after the move. Where this
        // fails, the move fails too and says why.
        if let Ok(id) = source.cluster().await {
            let _ = record_cluster_id(source, id).await;
        }
        let mut bar = progress::Progress::new();
        let mut report = |at: Progress| bar.at(at.done, at.of, &line(at));
        let moved = tokio::select! {
            moved = mover.run(&mut report) => moved,
            _ = tokio::signal::ctrl_c() => {
                drop(bar);
                return Err(Failure::failed("interrupted; the old store stays in use, unless an earlier message says that the switch was made").with_hint("run the same command again to continue"));
            }
        };
        bar.clear();
        if let Err(MoveError::Same) = moved {
            mover.readdress().await.map_err(refused)?;
            return self.readdressed(&urls);
        }
        let done = moved.map_err(refused)?;
        if self.json {
            return print_json(&json!({
                "to": urls, "decided": done.cut.decided, "copied": done.cut.copied, "keys": done.keys,
                "leases": done.leases, "held_ms": done.held.as_millis() as u64,
            }));
        }
        say(format!(
            "The store is now at {urls}: {} keys and {} leases, all verified; writes were paused for {} ms\n\
                         All agents switch to it automatically and remember it",
            done.keys,
            done.leases,
            done.held.as_millis()
        ));
        Ok(())
    }

    /// Reports that only the address changes.
    fn readdressed(&self, urls: &str) -> Result<(), Failure> {
        if self.json {
            return print_json(&json!({ "to": urls, "dry_run": self.dry_run, "same_store": true }));
        }
        say(match self.dry_run {
            true => format!("{urls} leads to the same store: would only change its address"),
            false => format!("{urls} leads to the same store: all agents now use this address and remember it"),
        });
        Ok(())
    }

    fn target(&self, data: Option<&Path>) -> Result<(Remote, StoreAddress), Failure> {
        if self.to != "hosted" {
            let endpoints: Endpoints = self.to.parse().map_err(|error| Failure::usage(format!("--to: {error}")))?;
            let access = self.store.access.clone().or_of(&data_folder(data, false));
            let target = access.open(&endpoints, "--to")?;
            return Ok((target, StoreAddress { urls: endpoints.0, host: None }));
        }
        let data = data_folder(data, false);
        let missing = |what: &str| {
            Failure::new(Code::Unreachable, format!("the agent of {} cannot host the store: {what}", data.display()))
                .with_hint("run this command on the machine of that agent, with its --data")
        };
        let path = std::path::absolute(data.join(STORE_SOCKET)).map_err(|error| missing(&error.to_string()))?;
        let host =
            std::fs::read_to_string(data.join("agent.id")).map_err(|error| missing(&format!("agent.id: {error}")))?;
        let doors = std::fs::read(data.join("doors.json")).map_err(|error| missing(&format!("doors.json: {error}")))?;
        let doors: serde_json::Value =
            serde_json::from_slice(&doors).map_err(|error| missing(&format!("doors.json: {error}")))?;
        let Some(door) = doors["etcd"].as_str() else {
            return Err(Failure::new(
                Code::Refused,
                "the agent cannot host the store: its etcd listener is off, so other agents could not reach the store: start it \
                 with --etcd IP:PORT",
            ));
        };
        let mut door: SocketAddr = door.parse().map_err(|error| missing(&format!("doors.json: {error}")))?;
        if door.ip().is_unspecified() {
            let own = doors["address"].as_str().and_then(|address| address.parse().ok());
            door.set_ip(own.ok_or_else(|| missing("it is older, and does not tell its address: restart it"))?);
        }
        let scheme = if doors["tls"] == true { "https" } else { "http" };
        let target = Remote::new([format!("unix:{}", path.display())]).map_err(failed)?;
        Ok((target, StoreAddress { urls: vec![format!("{scheme}://{door}")], host: Some(host.trim().to_owned()) }))
    }
}

fn line(at: Progress) -> String {
    match at.phase {
        "raising" => format!("raising the revision of the new store: {} of {}", at.done, at.of),
        "copying" => format!("copying: {} of {} keys", at.done, at.of),
        "verifying" => format!("verifying: {} of {} keys", at.done, at.of),
        "following" => format!("following: {} revisions behind", at.lag),
        phase => phase.to_owned(),
    }
}

fn refused(error: MoveError) -> Failure {
    match error {
        MoveError::Refused(why) => Failure::new(Code::Refused, format!("the store was not moved: {why}")),
        MoveError::Source(inner) => Failure::new(
            failed(inner.clone()).code,
            format!("the store was not moved: error from the current store: {inner}"),
        ),
        MoveError::Target(inner) => Failure::new(
            failed(inner.clone()).code,
            format!("the store was not moved: error from the new store: {inner}"),
        ),
        MoveError::InDoubt(_) => Failure::failed(error).with_hint("when the old store can be reached again, run `regrow kv get /regrow/store/moved` there: if the value has `copied`, the store was moved"),
        error => Failure::failed(format!("the store was not moved: {error}")),
    }
}

/// A unique ID for this move. Source: proc(5), random/uuid.
fn uuid() -> Result<String, Failure> {
    let path = "/proc/sys/kernel/random/uuid";
    let id = std::fs::read_to_string(path).map_err(|error| Failure::failed(format!("cannot read {path}: {error}")))?;
    Ok(id.trim().to_owned())
}

fn who() -> String {
    let system = rustix::system::uname();
    format!("process {} on {}", std::process::id(), system.nodename().to_string_lossy())
}
