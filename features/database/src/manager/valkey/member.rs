//! One instance of a Valkey: its server, its Sentinel, and the listener for its checks.

use super::config::{self, SENTINEL_FILE, SERVER_FILE};
use super::{MONITORED_NAME, member_at, primary_known_at, sentinel_dialer, server_at, start};
use crate::decide::report::PrimaryReport;
use crate::decide::settings::Settings;
use crate::manager::context::{Manager, stop_signal};
use crate::manager::error::{ManagerError, cannot};
use crate::manager::problem_log::ProblemLog;
use crate::manager::{program, runtime};
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use regrow_model::InstanceId;
use regrow_model::spec::Engine;
use regrow_node::clock::now;
use regrow_redis_client::address::Address;
use regrow_redis_client::info::Info;
use regrow_redis_client::resp::Command;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;

const DUTY_PERIOD: Duration = Duration::from_secs(5);
const ROLE_PERIOD: Duration = Duration::from_millis(250);

/// The role that this member reports to its checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// It is loading, has no link to its primary, or Sentinel has chosen another one.
    NotReady,
    Replica,
    Primary,
}

pub(in crate::manager) async fn run(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let primary = start::first_primary(manager, settings).await?;
    let stop = stop_signal()?;
    config::write(manager, settings, &primary)?;
    let checks = TcpListener::bind((manager.address.as_str(), settings.ports().backup)).await;
    let checks = checks.map_err(cannot("listen on", &manager.address))?;
    let valkey = runtime::programs(Engine::Valkey, settings.first_version)?.join("valkey-server");
    let mut server = program::start(program::command(&valkey).arg(SERVER_FILE))?;
    let mut sentinel = program::start(program::command(&valkey).args([SENTINEL_FILE, "--sentinel"]))?;
    let role = watch::Sender::new(Role::NotReady);
    // It sees whether the role has ever changed.
    let since_start = role.subscribe();
    let result = tokio::select! {
        biased;
        () = stop => Ok(()),
        error = program::ended("Valkey", &mut server) => Err(error),
        error = program::ended("Sentinel", &mut sentinel) => Err(error),
        served = serve_checks(checks, role.subscribe()) => served,
        never = follow_role(manager, settings, &role) => match never {},
        never = do_duties(manager, role.subscribe()) => match never {},
    };
    let has_given_up = matches!(server.try_wait(), Ok(Some(status)) if status.code() == Some(1));
    let was_ready = since_start.has_changed().unwrap_or(true);
    program::stop(&mut sentinel, Signal::TERM).await;
    program::stop(&mut server, Signal::TERM).await;
    if has_given_up && !was_ready {
        start::set_aside_files(manager, settings, &primary).await?;
    }
    result
}

async fn serve_checks(listener: TcpListener, role: watch::Receiver<Role>) -> Result<(), ManagerError> {
    let status = |passes| if passes { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let readiness = async move |State(role): State<watch::Receiver<Role>>| status(*role.borrow() != Role::NotReady);
    let primary = async move |State(role): State<watch::Receiver<Role>>| status(*role.borrow() == Role::Primary);
    let routes = axum::Router::new().route("/readiness", get(readiness)).route("/primary", get(primary));
    axum::serve(listener, routes.with_state(role)).await.map_err(cannot("serve", "the checks"))
}

async fn follow_role(manager: &Manager, settings: &Settings, role: &watch::Sender<Role>) -> Infallible {
    loop {
        let current = own_role(manager, settings).await.unwrap_or(Role::NotReady);
        role.send_if_modified(|known| std::mem::replace(known, current) != current);
        tokio::time::sleep(ROLE_PERIOD).await;
    }
}

async fn own_role(manager: &Manager, settings: &Settings) -> Result<Role, ManagerError> {
    let info = server_at(manager, settings, &manager.address).await?.info().await?;
    if info.flag("loading") {
        return Ok(Role::NotReady);
    }
    if info.text("role") != Some("master") {
        return Ok(if info.text("master_link_status") == Some("up") { Role::Replica } else { Role::NotReady });
    }
    let is_chosen = primary_known_at(manager, settings, &manager.address).await? == manager.address;
    Ok(if is_chosen { Role::Primary } else { Role::NotReady })
}

async fn do_duties(manager: &Manager, mut role: watch::Receiver<Role>) -> Infallible {
    let mut log = ProblemLog::default();
    let mut applied_share = None;
    loop {
        let current = *role.borrow_and_update();
        if current != Role::NotReady {
            log.note("look after Valkey", apply_settings(manager, current, &mut applied_share).await);
        }
        let _ = tokio::time::timeout(DUTY_PERIOD, role.changed()).await;
    }
}

/// `applied_share`: the share of the node's memory for which the server's limit was last set.
async fn apply_settings(manager: &Manager, role: Role, applied_share: &mut Option<u64>) -> Result<(), ManagerError> {
    let store = &manager.store;
    let settings = &store.settings().await?;
    let mut server = server_at(manager, settings, &manager.address).await?;
    server.ok(&Command::new("ACL").args(["SETUSER", "default"]).args(config::app_passwords(manager, settings))).await?;
    server.ok(&Command::new("CONFIG").args(["SET", "replica-priority"]).number(config::REPLICA_PRIORITY)).await?;
    let info = server.info().await?;
    let node_size = manager.node_size(settings)?;
    if *applied_share != Some(node_size.valkey_memory()) {
        let [current, used] = ["maxmemory", "used_memory"].map(|name| info.number(name).map_or(0, i64::unsigned_abs));
        let limit = node_size.next_valkey_limit(current, used).to_string();
        server.ok(&Command::new("CONFIG").args(["SET", "maxmemory", &limit])).await?;
        *applied_share = Some(node_size.valkey_memory());
    }
    // A single instance that grows must not refuse writes while its first replica copies the data.
    let lag_bytes = lag_bytes(settings, &info);
    if !settings.is_replicated() || role == Role::Replica || !lag_bytes.is_empty() {
        let replicas = u8::from(settings.is_replicated());
        server.ok(&Command::new("CONFIG").args(["SET", "min-replicas-to-write"]).number(replicas)).await?;
    }
    set_quorum(manager, settings).await?;
    if role != Role::Primary {
        return Ok(());
    }
    store.put(store.keys.primary(), &manager.instance).await?;
    let earlier: PrimaryReport = store.get(store.keys.primary_report()).await?.unwrap_or_default();
    let lacks_replicas = lag_bytes.len() + 1 < settings.size as usize;
    let clients = info.number("connected_clients").zip(info.number("maxclients"));
    let report = PrimaryReport {
        lacks_replicas_since: lacks_replicas.then(|| earlier.lacks_replicas_since.unwrap_or_else(now)),
        // At the limit itself, the server refuses this manager too.
        lacks_connections: clients.is_some_and(|(connected, limit)| connected >= limit - limit / 20),
        version: Some(settings.first_version),
        // Whole MiB, so that an idle database writes no reports.
        size_bytes: info.number("used_memory").map(|bytes| bytes.unsigned_abs().next_multiple_of(1 << 20)),
        size_bytes_max: info.number("maxmemory").map(i64::unsigned_abs).filter(|bytes| *bytes > 0),
        lag_bytes,
        ..PrimaryReport::default()
    };
    store.put(store.keys.primary_report(), &report).await
}

async fn set_quorum(manager: &Manager, settings: &Settings) -> Result<(), ManagerError> {
    let own = Address::new(manager.address.as_str(), settings.ports().failover);
    let mut sentinel = sentinel_dialer(manager).connect(&own).await?;
    let state = sentinel.call(&Command::new("SENTINEL").args(["PRIMARY", MONITORED_NAME])).await?;
    let mut fields = state.array().unwrap_or_default().as_chunks().0.iter();
    let current = fields.find(|[name, _]| name.text() == Some("quorum")).and_then(|[_, value]| value.text());
    let wanted = config::quorum(settings).to_string();
    if current != Some(&wanted) {
        sentinel.ok(&Command::new("SENTINEL").args(["SET", MONITORED_NAME, "quorum", &wanted])).await?;
    }
    Ok(())
}

/// From lines such as `slave0:ip=10.0.0.2,port=15432,state=online,offset=4711,lag=0`. In whole KiB, because Sentinel always writes.
fn lag_bytes(settings: &Settings, info: &Info) -> BTreeMap<InstanceId, u64> {
    let own_offset = info.number("master_repl_offset").unwrap_or_default();
    let of_replica = |number: i64| {
        let line = info.text(&format!("slave{number}"))?;
        let fields = BTreeMap::from_iter(line.split(',').filter_map(|field| field.split_once('=')));
        let member = member_at(settings, fields.get("ip")?).filter(|_| fields.get("state") == Some(&"online"))?;
        let lag = own_offset - fields.get("offset")?.parse::<i64>().ok()?;
        Some((member.clone(), lag.max(0).unsigned_abs() / 1_024 * 1_024))
    };
    (0..info.replicas()).filter_map(of_replica).collect()
}
