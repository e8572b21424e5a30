//! A PostgreSQL without Patroni that only this process reaches, for data that does not serve yet.

use super::client::Server;
use super::folders::write_private;
use super::{BASE_PARAMETERS, RUN_FOLDER, SUPERUSER, pgbackrest};
use crate::decide::locale::DEFAULT_LOCALE;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::program;
use regrow_sys::file::if_exists;
use rustix::process::Signal;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::process::Child;

/// It only names the socket.
const PORT: u16 = 5432;
/// Its data counts only when it is complete, and is synced then.
const PARAMETERS: [&str; 8] = [
    "listen_addresses=",
    "archive_mode=off",
    "hot_standby=off",
    "fsync=off",
    "shared_buffers=32MB",
    // `dropped` reads the end of the replayed log.
    "wal_keep_size=64MB",
    "log_min_messages=error",
    "log_min_error_statement=panic",
];

pub(super) struct Standalone {
    process: Child,
    log: PathBuf,
    pub(super) server: Server,
}

/// Creates empty data. Its sort order depends on no library, so it is the same on all nodes and in all versions.
pub(super) async fn initdb(version: u32, data: &Path) -> Result<(), ManagerError> {
    let mut initdb = Server::local(version, PORT)?.command("initdb");
    initdb.args(["--encoding=UTF8", "--locale", DEFAULT_LOCALE, "--data-checksums", "--no-sync", "--auth=trust"]);
    program::output(initdb.arg("--username").arg(SUPERUSER).arg("--pgdata").arg(data)).await.map(drop)
}

/// Takes Patroni's configuration out of a copy of a member's data.
pub(super) fn remove_patroni(data: &Path) -> Result<(), ManagerError> {
    write_private(&data.join("postgresql.conf"), BASE_PARAMETERS)?;
    for name in ["postgresql.conf.backup", "patroni.dynamic.json", "standby.signal"] {
        let file = data.join(name);
        if_exists(fs::remove_file(&file)).map_err(cannot("delete", &file))?;
    }
    write_private(&data.join("pg_hba.conf"), "local all all trust\n")
}

impl Standalone {
    /// Returns when it takes writes, which is after the whole recovery of restored data.
    pub(super) async fn start(version: u32, data: &Path) -> Result<Standalone, ManagerError> {
        let server = Server::local(version, PORT)?;
        let log = data.with_extension("log");
        let mut postgres = server.command("postgres");
        postgres.arg("-D").arg(data).args(["-k", RUN_FOLDER]).env(pgbackrest::CONFIG_VARIABLE, pgbackrest::CONFIG);
        for parameter in PARAMETERS {
            postgres.args(["-c", parameter]);
        }
        let output = File::create(&log).map_err(cannot("create", &log))?;
        postgres.stdout(output.try_clone().map_err(cannot("open", &log))?).stderr(output);
        let mut started = Standalone { process: program::start(&mut postgres)?, log, server };
        while program::output(&mut started.server.command("pg_isready")).await.is_err() {
            if tokio::time::timeout(Duration::from_millis(100), started.process.wait()).await.is_ok() {
                return Err(started.failure());
            }
        }
        Ok(started)
    }

    pub(super) async fn stop(mut self) -> Result<(), ManagerError> {
        program::signal(&self.process, Signal::INT);
        match self.process.wait().await {
            Ok(status) if status.success() => Ok(()),
            Ok(_) | Err(_) => Err(self.failure()),
        }
    }

    fn failure(&self) -> ManagerError {
        let log = String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned();
        let is_cause = |line: &&str| ["FATAL", "PANIC", "ERROR"].iter().any(|level| line.contains(level));
        let is_of_client = |line: &&str| line.contains("the database system is");
        let causes = Vec::from_iter(log.lines().filter(|line| is_cause(line) && !is_of_client(line)));
        ManagerError::Program { program: "postgres".to_owned(), output: program::last_lines(&causes.join("\n")) }
    }
}
