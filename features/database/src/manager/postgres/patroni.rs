//! The configuration and the API of Patroni. Source: Patroni 5's "YAML Configuration Settings" and "REST API".

use super::certificates::{KEY, SERVER_CERTIFICATE};
use super::folders::{MemberFolder, update_private};
use super::{BASE_PARAMETERS, REPLICATION_USER, RUN_FOLDER, SUPERUSER, pgbackrest};
use crate::decide::history::{GenerationId, ServingPeriod};
use crate::decide::primary::confirmations_needed;
use crate::decide::settings::{Archive, Settings};
use crate::manager::context::Manager;
use crate::manager::error::ManagerError;
use crate::manager::store::DatabaseStore;
use crate::manager::{program, runtime};
use base64::Engine as _;
use http::HeaderValue;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use regrow_http::tls::Tls;
use regrow_http::{Request, Response, Target, authority};
use regrow_model::database::APP_ROLE;
use regrow_model::spec::Engine;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::process::Child;

const CONFIG: &str = "/run/postgresql/patroni.yml";
const BASE_CONFIG: &str = "/run/postgresql/base.conf";
const SERVICE_FILE: &str = "/run/postgresql/service.conf";
/// libpq's defaults for all that Patroni starts. With the kernel's, a pg_rewind or a pg_basebackup would wait two hours for a
/// primary that has lost power.
const SERVICE: &str = "[member]\nkeepalives_idle=30\nkeepalives_interval=10\nkeepalives_count=3\n";
/// Patroni's own name for a replica that does not exist.
const NO_REPLICA: &str = "__patroni_strict_sync_replica_placeholder__";
const API_USER: &str = "regrow";
const RESPONSE_BYTES_MAX: usize = 4_096;
const READ_TIME_MAX: Duration = Duration::from_secs(10);
/// A switchover responds when it has ended.
const CHANGE_TIME_MAX: Duration = Duration::from_secs(30);

/// Writes this member's configuration, and returns whether it has changed. `admits_app`: see `collations`.
pub(super) async fn configure(
    manager: &Manager,
    settings: &Settings,
    period: ServingPeriod,
    admits_app: bool,
) -> Result<bool, ManagerError> {
    let ports = settings.ports();
    let api = authority(&manager.address, ports.failover);
    let server = authority(&manager.address, ports.server);
    let credentials = &manager.credentials;
    let app_method = if admits_app { "scram-sha-256" } else { "reject" };
    // Without the section `bootstrap`, Patroni never creates a database by itself.
    let config = json!({
        "name": manager.instance,
        "namespace": manager.store.keys.patroni_namespace(),
        "scope": period.id.to_string(),
        "log": {
            "format": "patroni: %(levelname)s: %(message)s",
            "deduplicate_heartbeat_logs": true,
            // While PostgreSQL is down, it would log a line for each check.
            "loggers": {"patroni.postgresql.connection": "WARNING"},
        },
        "watchdog": {"mode": "off"},
        "etcd3": store_section(manager)?,
        "restapi": {
            "listen": api,
            "connect_address": api,
            "authentication": {"username": API_USER, "password": credentials.failover().expose()},
        },
        "postgresql": {
            "listen": server,
            "connect_address": server,
            "data_dir": MemberFolder(&manager.data).generation(period.id),
            "bin_dir": runtime::programs(Engine::Postgres, period.version)?,
            "custom_conf": BASE_CONFIG,
            "pgpass": format!("{RUN_FOLDER}/pgpass"),
            "use_unix_socket": true,
            "authentication": {
                "superuser": {"username": SUPERUSER, "password": credentials.superuser().expose()},
                "replication": {"username": REPLICATION_USER, "password": credentials.replication().expose()},
            },
            "pg_hba": [
                "local all all trust",
                format!("host all +{APP_ROLE} all {app_method}"),
                "host all all all scram-sha-256",
                format!("host replication {REPLICATION_USER} all scram-sha-256"),
            ],
            "basebackup": [
                {"checkpoint": "fast"},
                // With a slot, pg_basebackup could confirm commits like a replica, although a failed copy is deleted.
                // Patroni's own slot for the member keeps the log.
                "no-slot",
                // One damaged page must not leave the primary without replicas. The archive reports it.
                "no-verify-checksums",
            ],
            // A former primary's own commits were never acknowledged.
            "remove_data_directory_on_rewind_failure": true,
            "parameters": parameters(manager, settings, period)?,
        },
    });
    // Commits wait also before Patroni has set its own value of this parameter.
    let is_strict = is_strict(manager, settings, period.id).await?;
    let guard = if is_strict { format!("synchronous_standby_names = 'ANY 1 ({NO_REPLICA})'\n") } else { String::new() };
    let has_base_changed = update_private(BASE_CONFIG.as_ref(), &format!("{BASE_PARAMETERS}{guard}"))?;
    Ok(update_private(CONFIG.as_ref(), &config.to_string())? || has_base_changed)
}

/// Whether no commit is acknowledged before a replica has it.
pub(super) async fn is_strict(manager: &Manager, settings: &Settings, id: GenerationId) -> Result<bool, ManagerError> {
    let stored: Option<Value> = manager.store.get(manager.store.keys.of_patroni(id, "config")).await?;
    Ok(settings.is_replicated() && stored.is_some_and(|config| config["synchronous_mode_strict"] == true))
}

pub(super) fn start() -> Result<Child, ManagerError> {
    update_private(SERVICE_FILE.as_ref(), SERVICE)?;
    let mut patroni = program::command(runtime::PATRONI);
    patroni.env("PGSERVICEFILE", SERVICE_FILE).env("PGSERVICE", "member");
    // Patroni's threads would each get memory of their own.
    patroni.env("MALLOC_ARENA_MAX", "1");
    program::start(patroni.arg(CONFIG))
}

/// The key `config`, which all members share. `is_strict`: no commit is acknowledged before a replica has it.
pub(super) fn shared_config(settings: &Settings, is_strict: bool) -> Value {
    json!({
        // The shortest that Patroni allows.
        "ttl": 20,
        "loop_wait": 2,
        "retry_timeout": 6,
        "synchronous_mode": "quorum",
        "synchronous_mode_strict": is_strict,
        "synchronous_node_count": confirmations_needed(settings.size),
        // The primary stays while the store is down, as long as all replicas see it.
        "failsafe_mode": true,
        // The quorum has all acknowledged commits. A limit would only prevent the failover after a large unfinished transaction.
        "maximum_lag_on_failover": i64::MAX,
        // Otherwise a former primary could win with a longer log that was never acknowledged, and lose its successor's commits.
        "check_timeline": true,
        "primary_start_timeout": 15,
        "primary_stop_timeout": 30,
        "postgresql": {"use_pg_rewind": true, "parameters": {"max_connections": 200}},
    })
}

pub(super) async fn get(manager: &Manager, url: &str) -> Result<Response, ManagerError> {
    send(manager, "GET", url, Vec::new(), READ_TIME_MAX).await
}

pub(super) async fn post(manager: &Manager, url: &str, body: &Value) -> Result<Response, ManagerError> {
    send(manager, "POST", url, body.to_string().into(), CHANGE_TIME_MAX).await
}

pub(super) fn url(settings: &Settings, address: &str, path: &str) -> String {
    format!("http://{}{path}", authority(address, settings.ports().failover))
}

async fn send(
    manager: &Manager,
    method: &str,
    url: &str,
    body: Vec<u8>,
    time_max: Duration,
) -> Result<Response, ManagerError> {
    let login = format!("{API_USER}:{}", manager.credentials.failover().expose());
    let basic = format!("Basic {}", base64::prelude::BASE64_STANDARD.encode(login));
    let headers = vec![
        (AUTHORIZATION, HeaderValue::try_from(basic).expect("base64 fits into a header")),
        (CONTENT_TYPE, HeaderValue::from_static("application/json")),
    ];
    let target = Target::url(url).map_err(|error| ManagerError::Patroni(error.into()))?;
    let request = Request { target: &target, method, headers, body, tls: Tls::with_ca(None) };
    match tokio::time::timeout(time_max, regrow_http::send(request, RESPONSE_BYTES_MAX)).await {
        Ok(response) => response.map_err(|error| ManagerError::Patroni(error.into())),
        Err(_) => Err(ManagerError::Timeout("Patroni")),
    }
}

fn store_section(manager: &Manager) -> Result<Value, ManagerError> {
    let access = manager.store.access()?;
    let mut section = json!({"hosts": access.hosts(), "use_proxies": true});
    if access.has_tls() {
        section["protocol"] = json!("https");
        section["cacert"] = json!(DatabaseStore::authority_file());
        section["username"] = json!("patroni");
        section["password"] = json!(manager.credentials.store_token().expose());
    }
    Ok(section)
}

fn parameters(manager: &Manager, settings: &Settings, period: ServingPeriod) -> Result<Value, ManagerError> {
    let mut parameters = json!({
        "unix_socket_directories": RUN_FOLDER,
        // Some drivers, such as Go's, insist on TLS by default.
        "ssl": "on",
        "ssl_cert_file": SERVER_CERTIFICATE,
        "ssl_key_file": KEY,
        "shared_preload_libraries": "pg_stat_statements",
        "log_line_prefix": "[%p] ",
        "log_checkpoints": "off",
        "log_lock_waits": "on",
        "random_page_cost": 1.1,
        // A primary that is cut off cannot shut down, and so cannot become a replica, until it has given up on its replicas.
        "wal_sender_timeout": "10s",
        "wal_receiver_timeout": "10s",
        // The clients of a lost node must not keep their locks for hours.
        "tcp_keepalives_idle": 30,
        "tcp_keepalives_interval": 10,
        "tcp_keepalives_count": 3,
    });
    for (name, mib) in manager.node_size(settings)?.postgres_parameters() {
        parameters[name] = json!(format!("{mib}MB"));
    }
    if settings.archive != Archive::None {
        parameters["archive_mode"] = json!("on");
        parameters["archive_timeout"] = json!("60s");
        parameters["archive_command"] = json!(pgbackrest::archive_command(settings, period.id));
    }
    Ok(parameters)
}
