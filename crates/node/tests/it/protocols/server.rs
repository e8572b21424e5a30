//! A server process with its own folder and port, and assertions about checks of it.

use crate::bench::WAIT_MAX;
use regrow_node::look_protocol;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use tempfile::TempDir;

pub(super) const PASSWORD: &str = "hunter2-ä";

/// Its folder has the password files `right` and `wrong`, and the self-signed `server.crt` with `server.key`.
pub(super) struct Server {
    pub(super) port: u16,
    folder: TempDir,
    stop_signal: Signal,
    process: Option<Child>,
}

impl Server {
    pub(super) fn new(stop_signal: Signal) -> Server {
        let server = Server {
            port: regrow_testing::free_ports(1)[0],
            folder: TempDir::new().unwrap(),
            stop_signal,
            process: None,
        };
        let certified = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        server.write("server.crt", &certified.cert.pem());
        server.write("server.key", &certified.signing_key.serialize_pem());
        server.write("right", &format!("{PASSWORD}\n"));
        server.write("wrong", &format!("{PASSWORD}!\n"));
        server
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.folder().join(name), text).unwrap();
    }

    /// A command in the folder. `line` is split at white space; `$PORT` and `$FOLDER` are replaced.
    pub(super) fn command(&self, line: &str) -> Command {
        let (port, folder) = (self.port.to_string(), self.folder().to_str().unwrap());
        let mut words = line.split_whitespace().map(|word| word.replace("$PORT", &port).replace("$FOLDER", folder));
        let mut command = Command::new(words.next().unwrap());
        command.args(words).current_dir(folder).env("PATH", format!("{}:/usr/sbin", std::env::var("PATH").unwrap()));
        command
    }

    /// Starts the server, or restarts it.
    pub(super) fn start(&mut self, mut command: Command) {
        self.stop();
        let log = File::create(self.folder().join("log")).unwrap();
        let process = command.stdout(log.try_clone().unwrap()).stderr(log).spawn();
        self.process = Some(process.expect("the server is installed: scripts/install.sh test"));
    }

    pub(super) async fn passes(&self, check: Value, expected: &str) {
        let (passing, text) = self.look(&check).await;
        assert!(passing && text.contains(expected), "{check}: {passing}, {text}");
    }

    pub(super) async fn fails(&self, check: Value, expected: &str) {
        let (passing, text) = self.look(&check).await;
        assert!(!passing && text.contains(expected), "{check}: {passing}, {text}");
    }

    /// Waits until the check's text contains `expected`. Returns whether it passes then.
    pub(super) async fn until(&self, check: Value, expected: &str) -> bool {
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let (passing, text) = self.look(&check).await;
            if text.contains(expected) {
                return passing;
            }
            let log = || fs::read_to_string(self.folder().join("log")).unwrap();
            assert!(Instant::now() < deadline, "{check}: {text}\n{}", log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn look(&self, check: &Value) -> (bool, String) {
        let protocol = serde_json::from_value(check.clone()).unwrap();
        let (passing, text) =
            look_protocol(&protocol, "localhost", self.port, self.folder().to_str().unwrap(), WAIT_MAX).await;
        assert!(!text.contains(PASSWORD), "{text}");
        (passing, text)
    }

    fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = kill_process(Pid::from_child(&process), self.stop_signal);
            let _ = process.wait();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Runs a command that must succeed, and returns its output.
pub(super) fn run(command: &mut Command) -> String {
    let output = command.output().expect("the program is installed: scripts/install.sh test");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}
