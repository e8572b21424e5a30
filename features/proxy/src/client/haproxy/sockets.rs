//! Commands to the current worker, and through the master to old ones. Source: HAProxy management guide, sections 9.3 and 9.4.

use crate::decide::backend_id::BackendId;
use crate::decide::config::{ACCOUNT_MAP, ADMIN_SOCKET, CERTIFICATE_LIST, LATENCY_TABLE, MASTER_SOCKET, Map};
use crate::decide::latency::{self, TimedResponses};
use crate::decide::session::Session;
use crate::decide::stat::{self, Stat};
use regrow_model::observed::WorldError;
use regrow_node::haproxy::{self, ask, ask_with};
use regrow_text::Secret;
use std::collections::BTreeSet;
use std::path::Path;

/// So many commands fit into HAProxy's buffer for one line.
const COMMANDS_AT_ONCE: usize = 100;
/// So many of a map's longest lines fit into that buffer too.
const MAP_LINES_AT_ONCE: usize = 20;

#[derive(Clone, PartialEq)]
pub(crate) struct Sockets {
    pub(super) admin: String,
    master: String,
}

/// The process that takes new connections.
pub(crate) struct Worker {
    pub(crate) pid: u32,
    /// The digest of its configuration.
    pub(crate) config: String,
}

/// Why a command has failed. The commands before it have had their effect.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SocketError {
    /// HAProxy does not respond, or refuses the command.
    #[error(transparent)]
    Command(#[from] WorldError),
    /// With the start of the response.
    #[error("unexpected answer from HAProxy: {0}")]
    Unexpected(String),
    /// The response is left out, because it could quote the private key.
    #[error("HAProxy does not take the certificate of {filters} at its socket")]
    CertificateRefused { filters: String },
}

impl Sockets {
    pub(super) fn of(folder: &Path) -> Sockets {
        let [admin, master] = [ADMIN_SOCKET, MASTER_SOCKET].map(|name| folder.join(name).display().to_string());
        Sockets { admin, master }
    }

    pub(crate) async fn worker(&self) -> Result<Worker, SocketError> {
        let info = ask(&self.admin, "show info").await?;
        let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
        let pid = field("Pid: ").and_then(|pid| pid.parse().ok()).ok_or_else(|| unexpected(&info))?;
        Ok(Worker { pid, config: field("description: ").unwrap_or_default().to_owned() })
    }

    pub(crate) async fn tell(&self, commands: &[String]) -> Result<(), SocketError> {
        Ok(haproxy::tell(&self.admin, commands).await?)
    }

    /// The current worker's figures of one backend, or of all.
    pub(crate) async fn stats(&self, backend: Option<&BackendId>) -> Result<Vec<Stat>, SocketError> {
        let backend = backend.map_or("-1".to_owned(), BackendId::to_string);
        table(&ask(&self.admin, &format!("show stat {backend} 6 -1; show unanswered")).await?)
    }

    /// The current worker's times of responses.
    pub(crate) async fn timed_responses(&self) -> Result<TimedResponses, SocketError> {
        Ok(latency::parse(&ask(&self.admin, &format!("show table {LATENCY_TABLE}")).await?))
    }

    /// The figures of the servers in the workers that still finish their connections.
    pub(crate) async fn old_stats(&self) -> Result<Vec<Stat>, SocketError> {
        let mut stats = Vec::new();
        for pid in self.old_workers().await? {
            stats.extend(table(&ask(&self.master, &format!("@!{pid} show stat -1 4 -1; quit")).await?)?);
        }
        Ok(stats)
    }

    /// Closes the current worker's connections to these servers, which are named `BACKEND/SERVER`.
    pub(crate) async fn close_sessions(&self, servers: &[String]) -> Result<(), SocketError> {
        for server in servers {
            tracing::debug!("closing the connections to {server}");
            haproxy::tell(&self.admin, &[format!("shutdown sessions server {server}")]).await?;
        }
        Ok(())
    }

    /// Closes the old workers' connections to the servers whose names pass `is_failed`. An old worker refuses every command
    /// that names a server, so each session is closed by its id.
    pub(crate) async fn close_old_sessions(&self, is_failed: impl Fn(&str) -> bool) -> Result<(), SocketError> {
        for pid in self.old_workers().await? {
            let listing = ask(&self.master, &format!("@!{pid} show sess; quit")).await?;
            let mut commands = Vec::new();
            for Session { id, backend, server } in listing.lines().filter_map(Session::parse) {
                if is_failed(server) {
                    tracing::debug!("closing a connection of HAProxy's old worker {pid} to {backend}/{server}");
                    commands.push(format!("@!{pid} shutdown session {id}; "));
                }
            }
            for batch in commands.chunks(COMMANDS_AT_ONCE) {
                // A session or the worker may have ended meanwhile, so any response will do.
                ask(&self.master, &(batch.concat() + "quit")).await?;
            }
        }
        Ok(())
    }

    /// `None`: that old worker has exited.
    pub(super) async fn old_connections(&self, pid: u32) -> Option<u64> {
        let info = ask(&self.master, &format!("@!{pid} show info; quit")).await.ok()?;
        info.lines().find_map(|line| line.strip_prefix("CurrConns: ")?.parse().ok())
    }

    /// Their process ids, the newest first.
    pub(super) async fn old_workers(&self) -> Result<Vec<u32>, SocketError> {
        let processes = ask(&self.master, "show proc; quit").await?;
        let Some((_, workers)) = processes.split_once("# workers") else {
            return Err(unexpected(&processes));
        };
        let old = workers.lines().skip_while(|line| *line != "# old workers").skip(1);
        Ok(old.map_while(|line| line.split(' ').next()?.parse().ok()).collect())
    }

    pub(crate) async fn set_thumbprint(&self, thumbprint: &str) -> Result<(), SocketError> {
        self.tell(&[format!("set map {ACCOUNT_MAP} thumbprint {thumbprint}")]).await
    }

    /// Replaces the contents of a map in one step.
    pub(crate) async fn replace_map(&self, Map { file, lines }: &Map) -> Result<(), SocketError> {
        let prepared = ask(&self.admin, &format!("prepare map {file}")).await?;
        let version = prepared.strip_prefix("New version created: ").ok_or_else(|| unexpected(&prepared))?;
        let add = format!("add map @{version} {file}");
        for batch in lines.chunks(MAP_LINES_AT_ONCE) {
            let answer = ask_with(&self.admin, &add, &batch.join("\n")).await?;
            if !answer.is_empty() {
                return Err(unexpected(&answer));
            }
        }
        self.tell(&[format!("commit map @{version} {file}")]).await
    }

    /// The files of the certificates that the worker serves.
    pub(crate) async fn certificates(&self) -> Result<BTreeSet<String>, SocketError> {
        let listing = ask(&self.admin, &format!("show ssl crt-list {CERTIFICATE_LIST}")).await?;
        let entries = listing.strip_prefix(&format!("# {CERTIFICATE_LIST}")).ok_or_else(|| unexpected(&listing))?;
        Ok(entries.lines().filter_map(|entry| entry.split_whitespace().next()).map(str::to_owned).collect())
    }

    pub(crate) async fn remove_certificate(&self, file: &str) -> Result<(), SocketError> {
        expect("deleted", ask(&self.admin, &format!("del ssl crt-list {CERTIFICATE_LIST} {file}")).await?)?;
        expect("deleted", ask(&self.admin, &format!("del ssl cert {file}")).await?)
    }

    /// Adds or replaces the certificate for the names in `filters`.
    pub(crate) async fn set_certificate(&self, file: &str, filters: &str, pem: &Secret) -> Result<(), SocketError> {
        // This fails without harm if it is known.
        ask(&self.admin, &format!("new ssl cert {file}")).await?;
        let staged = ask_with(&self.admin, &format!("set ssl cert {file}"), pem.expose()).await?;
        // An answer to a payload that was too long could quote it.
        if !staged.contains("Transaction") {
            return Err(SocketError::CertificateRefused { filters: filters.to_owned() });
        }
        expect("Success!", ask(&self.admin, &format!("commit ssl cert {file}")).await?)?;
        if ask(&self.admin, &format!("show ssl cert {file}")).await?.contains("Status: Used") {
            return Ok(());
        }
        let entry = format!("{file} {filters}");
        expect("Success!", ask_with(&self.admin, &format!("add ssl crt-list {CERTIFICATE_LIST}"), &entry).await?)
    }
}

fn expect(word: &str, answer: String) -> Result<(), SocketError> {
    if answer.contains(word) { Ok(()) } else { Err(unexpected(&answer)) }
}

fn table(answer: &str) -> Result<Vec<Stat>, SocketError> {
    stat::parse(answer).ok_or_else(|| unexpected(answer))
}

fn unexpected(answer: &str) -> SocketError {
    SocketError::Unexpected(regrow_http::response::cut(answer))
}
