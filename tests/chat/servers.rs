//! The local servers, and a cluster that uses them.

use crate::support::{Cluster, http, python, until};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

/// A process that prints its address, and ends with its standard input.
pub(crate) struct Server {
    process: Child,
    pub(crate) address: String,
}

/// `slack_server.py`.
pub(crate) struct Slack(Server);

/// A script in this folder.
pub(crate) fn script(name: &str) -> Command {
    python::script(python::CURRENT, &format!("../chat/{name}"))
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn has(value: &Value, text: &str) -> bool {
    value.as_str().is_some_and(|value| value.contains(text))
}

impl Server {
    pub(crate) fn start(command: &mut Command) -> Server {
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("Python runs");
        let line = BufReader::new(process.stdout.take().expect("a pipe")).lines().next();
        Server { process, address: line.expect("an address").expect("text") }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.process.wait();
    }
}

impl Slack {
    pub(crate) fn start() -> Slack {
        Slack(Server::start(&mut script("slack_server.py")))
    }

    /// A folder with the credentials, and a spec in which `BASE` is this server.
    pub(crate) fn cluster(&self, spec: &str) -> Cluster {
        assert_eq!(spec.matches("slack:").count(), spec.matches("BASE/api").count(), "the real Slack must not be used");
        let cluster = Cluster::with_spec(&spec.replace("BASE", &self.0.address));
        cluster.write("slack.token", "xoxb-test\n");
        cluster.write("slack-app.token", "xapp-test\n");
        cluster.write("signing.secret", "signing-secret\n");
        cluster.write("mattermost.token", "mattermost-test\n");
        cluster.write("teams.url", &format!("{}/teams/flow?sig=hidden\n", self.0.address));
        cluster.write("webhook.secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
        cluster
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.0.address)
    }

    pub(crate) fn signal(&self, name: &str) {
        crate::support::signal(self.0.process.id(), name);
    }

    pub(crate) fn control(&self, name: &str, arguments: Value) -> Value {
        let response = http::post(self.endpoint(), &format!("/test/{name}"), &arguments.to_string());
        assert_eq!(response.status, 200, "{}", response.body);
        response.json()
    }

    pub(crate) fn state(&self) -> Value {
        http::ask(self.endpoint(), "GET", "/test/state", "").json()
    }

    pub(crate) fn until(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        until(what, || Some(self.state()).filter(&holds))
    }

    pub(crate) fn until_withheld(&self, count: usize) {
        self.until("a response is withheld", |state| {
            list(&state["calls"]).iter().filter(|call| call["withheld"] == true).count() == count
        });
    }

    /// The bot's messages and replies that contain a text.
    pub(crate) fn posted(&self, text: &str) -> Vec<Value> {
        let state = self.state();
        let all = list(&state["messages"]).iter().flat_map(|first| [first].into_iter().chain(list(&first["replies"])));
        all.filter(|message| message["user"] == "U0BOT" && has(&message["text"], text)).cloned().collect()
    }

    pub(crate) fn until_posted(&self, text: &str) -> Value {
        until(text, || self.posted(text).pop())
    }

    /// Alice mentions the bot in `#ops`.
    pub(crate) fn say(&self, text: &str) -> Value {
        self.control("say", json!({"text": format!("<@U0BOT> {text}")}))
    }

    pub(crate) fn click(&self, user: &str, button: &str, message: &Value) -> Value {
        self.control("click", json!({"user": user, "action_id": button, "ts": message["ts"]}))
    }

    fn endpoint(&self) -> &str {
        self.0.address.trim_start_matches("http://")
    }
}

impl Drop for Slack {
    #[allow(clippy::print_stderr, reason = "it explains a failed test")]
    fn drop(&mut self) {
        self.signal("CONT");
        if std::thread::panicking()
            && let Ok(state) = http::try_ask(self.endpoint(), "GET", "/test/state", "")
        {
            eprintln!("Slack's state: {}", state.body);
        }
    }
}
