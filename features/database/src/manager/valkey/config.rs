//! The configuration files of a member. Both are new at each start, because the addresses may have changed.

use super::{ADMIN_USER, MONITORED_NAME};
use crate::decide::settings::Settings;
use crate::manager::context::Manager;
use crate::manager::error::{ManagerError, cannot};
use regrow_model::InstanceId;
use regrow_sys::file;
use ring::digest::{SHA256, digest};
use serde_json::json;
use std::path::PathBuf;

pub(super) const SERVER_FILE: &str = "/run/valkey/valkey.conf";
pub(super) const SENTINEL_FILE: &str = "/run/valkey/sentinel.conf";

/// The folder with a server's data, inside its own.
pub(super) const FILES: &str = "appendonlydir";

pub(super) const REPLICA_PRIORITY: u8 = 100;

/// The app may use all commands but those that would undo the replication or the persistence, or show a password.
const APP_PERMISSIONS: &str =
    "~* &* +@all -replicaof -slaveof -failover -shutdown -acl -config -sync -psync +acl|whoami";

/// `primary`: its address.
pub(super) fn write(manager: &Manager, settings: &Settings, primary: &str) -> Result<(), ManagerError> {
    for (path, lines) in
        [(SERVER_FILE, server(manager, settings, primary)?), (SENTINEL_FILE, sentinel(manager, settings, primary))]
    {
        file::replace(path.as_ref(), (lines.join("\n") + "\n").as_bytes(), file::PRIVATE)
            .map_err(cannot("write", path))?;
    }
    Ok(())
}

/// The rules of ACL that give the default user exactly the passwords of the settings. They are hashed, because an error
/// repeats its command.
pub(super) fn app_passwords(manager: &Manager, settings: &Settings) -> Vec<String> {
    let hash = |login: &u32| digest(&SHA256, manager.credentials.login(*login).expose().as_bytes());
    let passwords = settings.logins.iter().map(|login| format!("#{}", hex::encode(hash(login))));
    std::iter::once("resetpass".to_owned()).chain(passwords).collect()
}

/// The folder with the server's data.
pub(super) fn files(manager: &Manager) -> PathBuf {
    manager.data.join(FILES)
}

pub(super) fn is_empty(manager: &Manager) -> bool {
    !files(manager).exists()
}

fn server(manager: &Manager, settings: &Settings, primary: &str) -> Result<Vec<String>, ManagerError> {
    let port = settings.ports().server;
    let admin = manager.credentials.superuser();
    // Its files may have more than its share of the node. The limit is lowered when their size is known.
    let alone = Settings { neighbours: Default::default(), ..settings.clone() };
    let mut lines = vec![
        format!("bind {}", manager.address),
        format!("port {port}"),
        format!("replica-announce-ip {}", manager.address),
        format!("dir {}", json!(manager.data)),
        "appendonly yes".to_owned(),
        "save \"\"".to_owned(),
        format!("maxmemory {}mb", manager.node_size(&alone)?.valkey_memory()),
        // Queues of jobs must not lose entries.
        "maxmemory-policy noeviction".to_owned(),
        format!("user default on {} {APP_PERMISSIONS}", app_passwords(manager, settings).join(" ")),
        format!("user {ADMIN_USER} on >{} ~* &* +@all", admin.expose()),
        format!("primaryuser {ADMIN_USER}"),
        format!("primaryauth {}", admin.expose()),
        // Sentinel compares the priorities before the offsets, so all have the same. It never promotes one with 0.
        format!("replica-priority {}", if is_empty(manager) { 0 } else { REPLICA_PRIORITY }),
        "repl-diskless-sync-delay 0".to_owned(),
        // A primary that is cut off stops taking writes.
        format!("min-replicas-to-write {}", u8::from(settings.is_replicated())),
        "min-replicas-max-lag 3".to_owned(),
    ];
    if primary != manager.address {
        lines.push(format!("replicaof {primary} {port}"));
    }
    Ok(lines)
}

fn sentinel(manager: &Manager, settings: &Settings, primary: &str) -> Vec<String> {
    let ports = settings.ports();
    let mut lines = vec![
        format!("bind {}", manager.address),
        format!("port {}", ports.failover),
        format!("requirepass {}", manager.credentials.failover().expose()),
        format!("sentinel announce-ip {}", manager.address),
        format!("sentinel myid {}", sentinel_id(&manager.instance)),
        format!("sentinel monitor {MONITORED_NAME} {primary} {} {}", ports.server, quorum(settings)),
        format!("sentinel auth-user {MONITORED_NAME} {ADMIN_USER}"),
        format!("sentinel auth-pass {MONITORED_NAME} {}", manager.credentials.superuser().expose()),
        format!("sentinel down-after-milliseconds {MONITORED_NAME} 5000"),
        format!("sentinel failover-timeout {MONITORED_NAME} 10000"),
    ];
    // Sentinels learn of each other only through the primary, which may be lost.
    for (member, address) in &settings.members {
        if address != primary {
            lines.push(format!("sentinel known-replica {MONITORED_NAME} {address} {}", ports.server));
        }
        if *member != manager.instance {
            let id = sentinel_id(member);
            lines.push(format!("sentinel known-sentinel {MONITORED_NAME} {address} {} {id}", ports.failover));
        }
    }
    lines
}

pub(super) fn quorum(settings: &Settings) -> u32 {
    settings.size / 2 + 1
}

/// With the id of its slot, a rebuilt member takes the place of the lost one in the majority.
fn sentinel_id(member: &InstanceId) -> String {
    format!("{:040x}", member.slot + 1)
}
