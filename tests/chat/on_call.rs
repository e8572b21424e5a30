//! PagerDuty, ntfy, Slack's incoming webhooks, heartbeats and silences.

use super::servers::{Slack, has, list};
use crate::support::needs::PYTHON;
use regrow_testing::needs;
use serde_json::{Value, json};

const JOB: &str = "cluster: shop\njobs:\n  backup: {exec: {command: [test, -e, works]}}\nnotify:\n";

fn bodies(state: &Value, path: &str) -> Vec<Value> {
    let requests = list(&state["webhooks"]).iter().filter(|request| request["path"] == path);
    requests.map(|it| serde_json::from_str(it["body"].as_str().expect("text")).unwrap_or_default()).collect()
}

#[test]
fn an_incident_waits_for_a_corrected_key_and_is_resolved_everywhere() {
    needs!(PYTHON);
    let slack = Slack::start();
    let mut cluster = slack.cluster(&format!(
        "{JOB}
  pager: {{pagerduty: {{url: BASE/v2/enqueue, routing_key: {{file: key}}}}, on: [job-failed], resolve_after: 0s}}
  phone: {{ntfy: {{url: BASE, topic: {{file: topic}}}}, on: [job-failed, healed], resolve_after: 0s}}
  chat: {{slack_webhook: {{url: {{file: hook.url}}}}, on: [job-failed, healed], resolve_after: 0s}}"
    ));
    cluster.write("key", "too-short");
    cluster.write("topic", "hidden-topic\r\n");
    cluster.write("hook.url", &slack.url("/webhook/slack"));
    cluster.up_healthy();
    cluster.run(&["job", "run", "backup"]);
    cluster.until_shown(&["notify", "ls"], "check `routing_key`");
    cluster.write("key", &"k".repeat(32));
    slack.until("all have the incident", |state| list(&state["webhooks"]).len() == 3);
    cluster.write("works", "");
    cluster.ok(&["job", "run", "backup"]);
    let state = slack.until("all have its end", |state| list(&state["webhooks"]).len() == 6);

    let [pager, phone, chat] = ["/v2/enqueue", "/", "/webhook/slack"].map(|path| bodies(&state, path));
    assert_eq!([&pager[0]["event_action"], &pager[1]["event_action"]], ["trigger", "resolve"]);
    assert_eq!(pager[0]["dedup_key"], pager[1]["dedup_key"]);
    assert!(phone[0]["topic"] == "hidden-topic" && has(&phone[1]["title"], "Resolved after"));
    assert_eq!(chat.len(), 2);
    assert!(chat.iter().all(|it| has(&it["text"], "job/backup has failed") && it["channel"].is_null()));
}

#[test]
fn a_silence_outlasts_the_agent_and_does_not_stop_heartbeats() {
    needs!(PYTHON);
    let slack = Slack::start();
    let mut cluster = slack.cluster(&format!(
        "{JOB}
  monitor: {{heartbeat: {{url: {{file: ping.url}}, every: 1s}}}}
  phone: {{ntfy: {{url: BASE, topic: ops}}, on: [job-failed]}}"
    ));
    cluster.write("ping.url", &slack.url("/ping"));
    cluster.up_healthy();
    for (code, object, length) in [(4, "job/bakup", "1h"), (4, "cluster/other", "1h"), (2, "job/backup", "1y")] {
        cluster.fails(code, &["notify", "silence", object, "--for", length]);
    }
    cluster.ok(&["notify", "silence", "job/backup", "--for", "1h", "--reason", "new disks"]);
    cluster.kill_agent();
    cluster.up_healthy();
    cluster.run(&["job", "run", "backup"]);
    assert!(cluster.until_shown(&["notify", "ls"], "INCIDENT").contains("new disks"));
    let before = bodies(&slack.state(), "/ping").len();
    let state = slack.until("two more heartbeats", |state| bodies(state, "/ping").len() >= before + 2);
    assert!(bodies(&state, "/").is_empty());
    cluster.ok(&["notify", "unsilence", "job/backup"]);
    slack.until("the incident is reported", |state| bodies(state, "/").len() == 1);
    cluster.fails(4, &["notify", "unsilence", "job/backup"]);
}

#[test]
fn a_lookup_that_keeps_failing_holds_back_no_alert() {
    needs!(PYTHON);
    let slack = Slack::start();
    let target = "{slack: {url: BASE/api, token: {file: slack.token}, channel: '#ops'}, on: [job-failed]}";
    let mut cluster = slack.cluster(&format!("{JOB}  ops: {target}"));
    slack.control("fault", json!({"method": "chat.postMessage", "count": 1}));
    slack.control("fault", json!({"method": "users.conversations", "count": 1000}));
    cluster.up_healthy();
    cluster.run(&["job", "run", "backup"]);
    slack.until_posted("job/backup has failed");
}
