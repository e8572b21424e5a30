//! A check: what proves health.

use super::protocol::{Dns, Galera, Grpc, Mysql, Postgres, Protocol, Redis, Udp};
use crate::duration::Span;
use crate::{Digest, limits};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One check of a service's endpoints. Exactly one key names its kind, such as `http`, `tcp`, `script` or `postgres`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// A path (`/healthz`, asked of the endpoint's address and port) or a whole `http://` or `https://` URL, whose
    /// certificate the system must trust. Passes on a 2xx answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    http: Option<String>,
    /// `true`: the endpoint's port accepts a connection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    tcp: bool,
    /// A command; exit code 0 passes. It gets `ADDRESS`, `PORT` and `INSTANCE` in its environment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    script: Vec<String>,
    /// A command inside the container; exit code 0 passes. For groups with `provider: docker`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    exec: Vec<String>,
    /// `true`: Docker reports the container as healthy, by the `HEALTHCHECK` of its image. For groups with `provider: docker`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    health: bool,
    /// `true`: the process is there. Its end is noticed at once, whatever the interval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    process: bool,
    /// The endpoint's gRPC health service reports `SERVING`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grpc: Option<Grpc>,
    /// The endpoint answers a DNS query with a record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dns: Option<Dns>,
    /// The endpoint's UDP port is not reported as unreachable, or answers as expected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    udp: Option<Udp>,
    /// Redis answers `PING` and has loaded its data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    redis: Option<Redis>,
    /// PostgreSQL accepts connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    postgres: Option<Postgres>,
    /// MySQL or MariaDB accepts connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mysql: Option<Mysql>,
    /// The Galera node is ready, synced and in the primary component.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    galera: Option<Galera>,
    /// The clock of the endpoint's node differs from the cluster's by at most this much.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clock: Option<Span>,
    /// The port to connect to, at the endpoint's address. Default: the endpoint's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65_535))]
    pub port: Option<u16>,
    /// With `http`, short for the header `Host`. Default: the first domain of the service's route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// With `http`, headers of the request.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// With `script`, the user that it runs as. Default: the user of the instance's process, or else the agent's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Time between the starts of two checks. 100 ms to 7 days; default 1 s.
    #[serde(default = "default_interval")]
    pub interval: Span,
    /// Longest that one check may take; then it has failed. At most the interval counts; default 1 s.
    #[serde(default = "default_timeout")]
    pub timeout: Span,
    /// Passes in a row before a failing endpoint is healthy. 1 to 1,000; default 1.
    #[serde(default = "default_rise")]
    #[schemars(range(min = 1, max = limits::CHECK_STREAK_MAX))]
    pub rise: u32,
    /// Failures in a row before a healthy endpoint is failing. 1 to 1,000; default 2: one lost packet is no death.
    #[serde(default = "default_fall")]
    #[schemars(range(min = 1, max = limits::CHECK_STREAK_MAX))]
    pub fall: u32,
}

fn default_interval() -> Span {
    Span::secs(1)
}

fn default_timeout() -> Span {
    Span::secs(1)
}

fn default_rise() -> u32 {
    1
}

fn default_fall() -> u32 {
    2
}

/// How a check proves health. A file names it by one key of [`Check`]; code reads it here, so that the compiler lists what a
/// new kind needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckKind<'a> {
    /// A path of the endpoint, or a whole URL, answers 2xx.
    Http(&'a str),
    /// The endpoint's port accepts a connection.
    Tcp,
    /// A command exits with 0.
    Script(&'a [String]),
    /// A command inside the container exits with 0.
    Exec(&'a [String]),
    /// Docker reports the container as healthy.
    Health,
    /// The process runs. The kernel reports its end, so nothing is run for this check.
    Process,
    /// The endpoint answers in its own protocol.
    Protocol(Protocol),
    /// The node's clock is within this limit of the cluster's.
    Clock(Span),
}

impl CheckKind<'_> {
    /// The key that names it.
    pub fn key(&self) -> &'static str {
        match self {
            CheckKind::Http(_) => "http",
            CheckKind::Tcp => "tcp",
            CheckKind::Script(_) => "script",
            CheckKind::Exec(_) => "exec",
            CheckKind::Health => "health",
            CheckKind::Process => "process",
            CheckKind::Protocol(protocol) => protocol.key(),
            CheckKind::Clock(_) => "clock",
        }
    }
}

impl Check {
    /// By then a check that never passes has been found to fail.
    pub fn time_to_fail(&self) -> std::time::Duration {
        (self.interval.0 + self.timeout.0) * (self.fall + 1)
    }

    /// A check of this kind, with every default.
    pub fn new(kind: CheckKind<'_>) -> Check {
        let mut check = Check {
            http: None,
            tcp: false,
            script: Vec::new(),
            exec: Vec::new(),
            health: false,
            process: false,
            grpc: None,
            dns: None,
            udp: None,
            redis: None,
            postgres: None,
            mysql: None,
            galera: None,
            clock: None,
            port: None,
            host: None,
            headers: BTreeMap::new(),
            user: None,
            interval: default_interval(),
            timeout: default_timeout(),
            rise: default_rise(),
            fall: default_fall(),
        };
        match kind {
            CheckKind::Http(target) => check.http = Some(target.to_owned()),
            CheckKind::Tcp => check.tcp = true,
            CheckKind::Script(script) => check.script = script.to_vec(),
            CheckKind::Exec(command) => check.exec = command.to_vec(),
            CheckKind::Health => check.health = true,
            CheckKind::Process => check.process = true,
            CheckKind::Protocol(Protocol::Grpc(options)) => check.grpc = Some(options),
            CheckKind::Protocol(Protocol::Dns(options)) => check.dns = Some(options),
            CheckKind::Protocol(Protocol::Udp(options)) => check.udp = Some(options),
            CheckKind::Protocol(Protocol::Redis(options)) => check.redis = Some(options),
            CheckKind::Protocol(Protocol::Postgres(options)) => check.postgres = Some(options),
            CheckKind::Protocol(Protocol::Mysql(options)) => check.mysql = Some(options),
            CheckKind::Protocol(Protocol::Galera(options)) => check.galera = Some(options),
            CheckKind::Clock(limit) => check.clock = Some(limit),
        }
        check
    }

    /// The kinds that the file names. The rules accept a check that names one.
    pub fn kinds(&self) -> impl Iterator<Item = CheckKind<'_>> {
        let Check {
            http,
            tcp,
            script,
            exec,
            health,
            process,
            grpc,
            dns,
            udp,
            redis,
            postgres,
            mysql,
            galera,
            clock,
            port: _,
            host: _,
            headers: _,
            user: _,
            interval: _,
            timeout: _,
            rise: _,
            fall: _,
        } = self;
        let http = http.as_deref().map(CheckKind::Http);
        let tcp = tcp.then_some(CheckKind::Tcp);
        let script = (!script.is_empty()).then_some(CheckKind::Script(script));
        let exec = (!exec.is_empty()).then_some(CheckKind::Exec(exec));
        let health = health.then_some(CheckKind::Health);
        let process = process.then_some(CheckKind::Process);
        let clock = clock.map(CheckKind::Clock);
        let protocols = [
            grpc.clone().map(Protocol::Grpc),
            dns.clone().map(Protocol::Dns),
            udp.clone().map(Protocol::Udp),
            redis.clone().map(Protocol::Redis),
            postgres.clone().map(Protocol::Postgres),
            mysql.clone().map(Protocol::Mysql),
            galera.clone().map(Protocol::Galera),
        ];
        let protocols = protocols.into_iter().flatten().map(CheckKind::Protocol);
        [http, tcp, script, exec, health, process, clock].into_iter().flatten().chain(protocols)
    }

    /// How it proves health.
    pub fn kind(&self) -> CheckKind<'_> {
        // The rules refuse a check that names no kind. If one came all the same, it must not pass unseen.
        self.kinds().next().unwrap_or(CheckKind::Tcp)
    }

    /// Whether the end of the process is all that it looks for, so that nothing is to be run.
    pub fn is_process(&self) -> bool {
        match self.kind() {
            CheckKind::Process => true,
            CheckKind::Http(_)
            | CheckKind::Tcp
            | CheckKind::Script(_)
            | CheckKind::Exec(_)
            | CheckKind::Health
            | CheckKind::Protocol(_)
            | CheckKind::Clock(_) => false,
        }
    }

    /// The `Host` among its headers.
    pub fn host_header(&self) -> Option<&String> {
        self.headers.iter().find_map(|(name, value)| name.eq_ignore_ascii_case("host").then_some(value))
    }

    /// How it looks, for people and as its key in records: `http /healthz`, `tcp`, `script check-it --fast`, `process`.
    /// A command of more than [`limits::CHECK_LABEL_LENGTH_MAX`] characters is cut and told apart by its digest.
    pub fn label(&self) -> String {
        match self.port {
            Some(port) => format!("{} at port {port}", self.label_of_kind()),
            None => self.label_of_kind(),
        }
    }

    fn label_of_kind(&self) -> String {
        match self.kind() {
            CheckKind::Http(target) => match self.host_header().or(self.host.as_ref()) {
                Some(host) => format!("http {target} of {host}"),
                None => format!("http {target}"),
            },
            CheckKind::Tcp => "tcp".to_owned(),
            CheckKind::Health => "health".to_owned(),
            CheckKind::Process => "process".to_owned(),
            CheckKind::Protocol(protocol) => command_label(&protocol.label_words()),
            CheckKind::Clock(limit) => format!("clock {limit}"),
            ref kind @ (CheckKind::Script(command) | CheckKind::Exec(command)) => {
                format!("{} {}", kind.key(), command_label(command))
            }
        }
    }
}

fn command_label(command: &[String]) -> String {
    let words = command.join(" ");
    if words.chars().count() <= limits::CHECK_LABEL_LENGTH_MAX {
        return words;
    }
    let digest = Digest::of(command.iter().map(|word| word.as_bytes()));
    let head: String = words.chars().take(limits::CHECK_LABEL_LENGTH_MAX).collect();
    format!("{head}… {}", digest.short())
}
