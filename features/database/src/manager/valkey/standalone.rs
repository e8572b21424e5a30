//! A Valkey without Sentinel, for data that does not serve.

use crate::decide::settings::Settings;
use crate::manager::error::{ManagerError, cannot};
use crate::manager::{program, runtime};
use regrow_model::spec::Engine;
use regrow_sys::file;
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use tokio::process::Child;

/// Each command has a `/run` of its own.
const CONFIG: &str = "/run/valkey/standalone.conf";
const LOG: &str = "/run/valkey/standalone.log";
const POLL: Duration = Duration::from_millis(50);
/// The server logs this when it has loaded its files.
const READY: &str = "Ready to accept connections";

/// The server is killed when this is dropped.
pub(super) struct Standalone {
    _process: Child,
}

impl Standalone {
    /// Returns when it has loaded the data in `folder`. `lines`: the rest of its configuration.
    ///
    /// Errors: `Program` if the server gives up.
    pub(super) async fn start(
        settings: &Settings,
        folder: &Path,
        lines: &[String],
    ) -> Result<Standalone, ManagerError> {
        let own = format!("dir {}\nlogfile {LOG}\nunixsocket /run/valkey/standalone.sock\nsave \"\"\n", json!(folder));
        file::replace(CONFIG.as_ref(), (own + &lines.join("\n")).as_bytes(), file::PRIVATE)
            .map_err(cannot("write", CONFIG))?;
        let server = runtime::programs(Engine::Valkey, settings.first_version)?.join("valkey-server");
        let mut process = program::start(program::command(server).arg(CONFIG))?;
        while !log().contains(READY) {
            match tokio::time::timeout(POLL, process.wait()).await {
                Ok(Ok(status)) if status.code().is_none() => {
                    return Err(ManagerError::Ended { program: "Valkey", status });
                }
                Ok(_) => return Err(failure()),
                Err(_) => {}
            }
        }
        Ok(Standalone { _process: process })
    }
}

fn log() -> String {
    String::from_utf8_lossy(&std::fs::read(LOG).unwrap_or_default()).into_owned()
}

/// The last warning. A line is `PID:ROLE TIME LEVEL TEXT`, and a warning has the level `#`.
fn failure() -> ManagerError {
    let log = log();
    let last = log.lines().rev().find_map(|line| Some(line.split_once(" # ")?.1));
    ManagerError::Program { program: "valkey-server".to_owned(), output: last.unwrap_or("it has exited").to_owned() }
}
