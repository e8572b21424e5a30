//! The web page, logins, limits and scripts, at a real agent: with Chromium, curl, OpenLDAP and an OpenID provider.

mod app;
mod browser;
mod ldap;
mod narrowed;
mod scripts;
mod sessions;

use crate::support::{Cluster, until};
use std::path::{Path, PathBuf};
use std::process::Command;

/// An agent with keys and an HTTP listener.
struct Site {
    cluster: Cluster,
    url: String,
}

/// What curl has received.
#[derive(Debug)]
struct Reply {
    status: u16,
    head: String,
    body: String,
}

impl Site {
    fn start(flags: &[&str]) -> Site {
        let cluster = Cluster::empty();
        cluster.ok(&["init", "--node", "n1", "--address", "127.0.0.1"]);
        Site::of(cluster, &[&["--node", "n1"], flags].concat())
    }

    /// In a folder that has keys.
    fn of(mut cluster: Cluster, flags: &[&str]) -> Site {
        let address = format!("127.0.0.1:{}", cluster.ports.one());
        cluster.start_with(&[&["agent", "--http", &address], flags].concat(), &[("REGROW_LOG", "debug")]);
        until("the agent answers", || cluster.try_status());
        Site { cluster, url: format!("https://{address}") }
    }

    fn etcd_url(&self) -> String {
        format!("https://{}", self.cluster.listener("etcd"))
    }

    fn apply(&mut self, spec: &str) {
        self.cluster.write_spec(spec);
        self.cluster.ok(&["apply", "--wait", "60s"]);
    }

    /// A new token that is named after its role.
    fn token(&self, role: &str) -> String {
        self.cluster.ok(&["token", "create", role, "--role", role]).trim().to_owned()
    }

    fn curl_command(&self, path: &str, words: &[&str]) -> Command {
        let mut command = Command::new("curl");
        command.args(["-sSiN", "--path-as-is", "-m", "60", "--cacert"]).arg(self.cluster.path("data/keys/ca.pem"));
        command.args(words).arg(if path.starts_with('/') { format!("{}{path}", self.url) } else { path.to_owned() });
        command
    }

    fn curl(&self, path: &str, words: &[&str]) -> Reply {
        let output = self.curl_command(path, words).output().expect("curl runs");
        let text = String::from_utf8_lossy(&output.stdout);
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{output:?}"));
        let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
        Reply { status, head: head.to_owned(), body: body.to_owned() }
    }

    /// Sends the form of the login, and returns the cookie.
    fn log_in(&self, form: &str) -> String {
        between(&self.curl("/ui/login", &["-d", form]).head, "set-cookie: ", ";")
    }

    /// A program with the environment of the agent's commands, which ends with the test.
    fn program(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.cluster.folder.path()).env("XDG_STATE_HOME", self.cluster.path("state"));
        command
            .env("REGROW", crate::support::program())
            .env("REGROW_DATA", self.cluster.path("data"))
            .env("URL", &self.url);
        command
    }

    /// Runs lines of shell that must succeed; all that they print.
    fn sh(&self, lines: &str) -> String {
        let output = self
            .program("sh")
            .args(["-ec", &format!("exec 2>&1; PATH=$PATH:/usr/sbin\n{lines}")])
            .output()
            .expect("sh runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{lines}\n{text}");
        text
    }

    /// Searches the agent's data and log. `! grep` would pass when one file cannot be read, even if another has the secret.
    fn assert_no_file_has(&self, secret: &str) {
        assert_eq!(self.sh(&format!("grep -rl {secret} data agent.log || test $? = 1")), "");
    }
}

impl Reply {
    #[track_caller]
    fn is(&self, status: u16, part: &str) {
        assert!(
            self.status == status && (self.body.contains(part) || self.head.contains(part)),
            "not {status} {part:?}: {self:?}"
        );
    }
}

#[track_caller]
fn between(text: &str, start: &str, end: &str) -> String {
    let found = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    found.unwrap_or_else(|| panic!("no {start:?} in {text}")).0.to_owned()
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}
