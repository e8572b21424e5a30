//! Mattermost, Teams, webhooks and e-mail.

use super::servers::{Server, Slack, has, list, script};
use crate::support::needs::PYTHON;
use crate::support::{Cluster, until};
use regrow_testing::needs;
use serde_json::{Value, json};

const MATTERMOST: &str =
    "mattermost: {url: 'BASE', token: {file: mattermost.token}, channel: ops00000000000000000000000}";
const TEAMS: &str = "teams: {url: {file: teams.url}}";
const WEBHOOK: &str = "webhook: {url: 'BASE/webhook/x', secret: {file: webhook.secret}}";

/// A spec with a job `backup`, and targets named `t0`, `t1` and so on.
fn spec(targets: &[&str]) -> String {
    let line = |(n, target)| format!("  t{n}: {{{target}, on: [job-failed, healed], resolve_after: 0s}}\n");
    let targets: String = targets.iter().enumerate().map(line).collect();
    format!("cluster: shop\njobs:\n  backup: {{exec: {{command: [test, -e, works]}}}}\nnotify:\n{targets}")
}

fn repair(cluster: &Cluster) {
    cluster.write("works", "");
    cluster.ok(&["job", "run", "backup"]);
}

#[test]
fn after_a_kill_mattermost_has_one_post_and_a_webhook_the_same_id() {
    needs!(PYTHON);
    let slack = Slack::start();
    let mut cluster = slack.cluster(&spec(&[MATTERMOST, WEBHOOK]));
    slack.control("withhold", json!({"method": "mattermost.post"}));
    slack.control("withhold", json!({"method": "webhook"}));
    cluster.up_healthy();
    cluster.run(&["job", "run", "backup"]);
    slack.until_withheld(2);
    assert!(!cluster.log().contains("did not respond"), "neither target has waited for the other");
    cluster.kill_agent();
    cluster.up_healthy();
    repair(&cluster);
    let state =
        slack.until("both are resolved", |it| list(&it["mattermost"]).len() >= 2 && list(&it["webhooks"]).len() >= 3);

    let [post, reply] = list(&state["mattermost"]) else { panic!("one post and one reply") };
    assert!(has(&post["message"], "Resolved after") && reply["root_id"] == post["id"]);
    let [opened, again, resolved] = list(&state["webhooks"]) else { panic!("three requests") };
    let id = |request: &Value| request["headers"]["webhook-id"].clone();
    assert_eq!((id(opened), &opened["body"]), (id(again), &again["body"]));
    assert_ne!(id(opened), id(resolved));
    assert!(has(&opened["body"], "incident.opened") && has(&resolved["body"], "incident.resolved"));
    let mut verify = script("verify_webhooks.py");
    assert!(
        verify
            .args([cluster.read("webhook.secret"), state["webhooks"].to_string()])
            .status()
            .expect("it runs")
            .success()
    );
}

#[test]
fn teams_gets_two_cards_and_its_url_stays_secret() {
    needs!(PYTHON);
    let slack = Slack::start();
    let mut cluster = slack.cluster(&spec(&[TEAMS]));
    slack.control("fault", json!({"method": "teams", "count": 1000}));
    cluster.up_healthy();
    cluster.run(&["job", "run", "backup"]);
    let listed = cluster.until_shown(&["notify", "ls"], "status 500");
    for shown in [listed, cluster.fails(3, &["notify", "test", "t0"]), cluster.log()] {
        assert!(shown.contains("status 500") && !shown.contains("hidden"), "{shown}");
    }
    cluster.fails(4, &["notify", "test", "other"]);
    slack.control("fault", json!({"method": "teams", "count": 0}));
    repair(&cluster);
    let state = slack.until("two cards", |state| list(&state["teams"]).len() == 2);
    let title = |n: usize| &state["teams"][n]["attachments"][0]["content"]["body"][0]["text"];
    assert!(title(0) == "[shop] job/backup has failed" && has(title(1), "Resolved after"));
}

/// A folder, and the mail server that writes into it.
fn with_mail_server() -> (Cluster, Server) {
    let mut smtp = script("smtp_server.py");
    let cluster = Cluster::empty();
    let keys = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    cluster.write("smtp.pem", &keys.cert.pem());
    cluster.write("smtp.key", &keys.signing_key.serialize_pem());
    cluster.write("password", "hunter2\n");
    cluster.write("mail.jsonl", "");
    let server = Server::start(smtp.current_dir(cluster.path("")));
    (cluster, server)
}

/// A running cluster whose target `t0` sends to these recipients.
fn mailing(to: &str) -> (Cluster, Server) {
    let (mut cluster, server) = with_mail_server();
    let port = server.address.split(' ').next().expect("a port");
    let sender = "from: regrow@example.com, login: {user: regrow, password: {file: password}}";
    let target = format!("ca: smtp.pem, email: {{host: 127.0.0.1, port: {port}, to: [{to}], {sender}}}");
    cluster.write_spec(&spec(&[&target]));
    cluster.up_healthy();
    (cluster, server)
}

#[test]
fn a_refused_mail_is_not_lost_in_silence() {
    needs!(PYTHON);
    let (cluster, _server) = mailing("a@example.com");
    let arrives = |recipient: &str, subject: &str| {
        let is_it = |mail: Value| mail["recipients"].to_string().contains(recipient) && has(&mail["subject"], subject);
        until(subject, || cluster.read("mail.jsonl").lines().flat_map(serde_json::from_str).any(is_it).then_some(()));
    };
    // The server refuses every mail, until it is repaired.
    cluster.write("refuse", "");
    cluster.run(&["job", "run", "backup"]);
    cluster.until_shown(&["notify", "ls"], "Refused");
    cluster.write("refuse", "Resolved");
    arrives("a@", "job/backup has failed");
    repair(&cluster);
    arrives("a@", "A notification was refused");
}

#[test]
fn a_greylisted_recipient_gets_the_mail_later() {
    needs!(PYTHON);
    let (cluster, _server) = mailing("a@example.com, grey@example.com");
    cluster.ok(&["notify", "test", "t0"]);
    until("it arrives", || cluster.read("mail.jsonl").contains(r#""recipients": ["grey@example.com"]"#).then_some(()));
}

#[test]
fn mail_is_threaded_and_never_falls_back_to_clear_text() {
    needs!(PYTHON);
    let (mut cluster, server) = with_mail_server();
    let ports: Vec<&str> = server.address.split(' ').collect();
    let target = |n: usize, tls| {
        let sender = "from: Regrow <regrow@example.com>, login: {user: regrow, password: {file: password}}";
        format!(
            "ca: smtp.pem, email: {{host: 127.0.0.1, port: {}, tls: {tls}, to: [full@example.com, gone@example.com, t{n}@example.com], {sender}}}",
            ports[n]
        )
    };
    cluster.write_spec(&spec(&[&target(0, "starttls"), &target(1, "implicit"), &target(2, "starttls")]));
    cluster.up_healthy();
    let mail = |count| {
        until("mail arrives", || {
            let all: Vec<Value> = cluster.read("mail.jsonl").lines().flat_map(serde_json::from_str).collect();
            (all.len() == count).then_some(all)
        })
    };
    cluster.run(&["job", "run", "backup"]);
    mail(2);
    repair(&cluster);
    for recipient in ["t0@example.com", "t1@example.com"] {
        let own: Vec<Value> = mail(4).into_iter().filter(|message| has(&message["to"], recipient)).collect();
        assert_eq!(own[0]["subject"], "[shop] job/backup has failed");
        assert!(has(&own[1]["in-reply-to"], own[0]["message-id"].as_str().expect("an id")), "{own:?}");
    }
    assert!(cluster.fails(3, &["notify", "test", "t2"]).contains("STARTTLS"));
    cluster.ok(&["notify", "test", "t0"]);
    assert_eq!(mail(5)[4]["subject"], "[shop] Test notification");
}
