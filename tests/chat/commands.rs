//! Commands in Slack, with `examples/chat`: Alice is an operator, Bob a reader, and Carol has no role.

use super::servers::{Slack, has, list};
use crate::support::needs::PYTHON;
use crate::support::{Cluster, until};
use regrow_testing::needs;
use serde_json::json;
use std::path::Path;

/// A job and a group beside those of the example.
const MORE: &str = "
  count: {exec: {command: [sh, -c, 'echo once | tee -a count']}}
  slow: {exec: {command: [sh, -c, 'echo halfway; until test -e go; do sleep 0.1; done']}}
groups:
  web: {size: 1, command: [sleep, '600']}
";

fn example(slack: &Slack) -> Cluster {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/chat");
    let read = |file| std::fs::read_to_string(folder.join(file)).expect("the example");
    let cluster = slack.cluster(&(read("regrow.yaml").replace("  slack:\n", "  slack:\n    url: BASE/api\n") + MORE));
    for file in ["codeupdate.yaml", "dev.ini", "prod.ini"] {
        cluster.write(file, &read(file));
    }
    cluster
}

fn started() -> (Slack, Cluster) {
    let slack = Slack::start();
    let mut cluster = example(&slack);
    cluster.up_healthy();
    (slack, cluster)
}

/// Waits until the audit log has a line with all of these.
fn audited(cluster: &Cluster, parts: &[&str]) {
    until(&parts.join(" "), || {
        cluster.ok(&["audit", "--json"]).lines().find(|line| parts.iter().all(|part| line.contains(part))).map(drop)
    });
}

#[test]
fn the_jobs_of_the_example_work_as_people_type_them() {
    needs!(PYTHON, "ansible-playbook", "python3", "ssh");
    let (slack, _cluster) = started();
    slack.control("say", json!({"channel": "D0ALICE", "text": "codeupdate\u{a0}api dev"}));
    slack.say("adhoc prod web2.example shell true && echo “$((6*7))  <ok>”");
    slack.click("U0ALICE", "Approve", &slack.until_posted("host: web2.example"));
    let update = slack.until_posted("of codeupdate by person/alice: succeeded");
    assert!(has(&update["text"], "update the API") && !has(&update["text"], "the site"), "{update}");
    assert!(has(&slack.until_posted("of adhoc by person/alice: succeeded")["text"], "42  &lt;ok&gt;"));
}

#[test]
fn an_approval_needs_the_role_and_is_valid_once_for_its_plan() {
    needs!(PYTHON);
    let (slack, mut cluster) = started();
    slack.say("scale web 2");
    slack.say("scale web 3");
    let (two, three) = (slack.until_posted("Scale web from 1 to 2?"), slack.until_posted("Scale web from 1 to 3?"));
    assert!(has(&two["text"], "instance/web-1"), "{two}");
    slack.click("U0BOB", "Approve", &two);
    slack.until_posted("this requires the role operator");
    audited(&cluster, &["person/bob", "approve", "scale web 2", "refused"]);
    assert_eq!(cluster.instances("web").len(), 1);

    // Both clicks wait for the next agent.
    cluster.kill_agent();
    slack.until("the connection is closed", |state| list(&state["connections"]).iter().all(|it| it["open"] == false));
    slack.click("U0ALICE", "Approve", &two);
    slack.click("U0ALICE", "Approve", &two);
    cluster.start(&["agent"]);
    slack.until_posted("Done: `scale web 2`");
    until("the second click is refused", || (slack.posted("Refused").len() == 2).then_some(()));
    assert!(!slack.until_posted("approved by person/alice")["blocks"].to_string().contains("button"));
    audited(&cluster, &["person/alice", "approve", "scale web 2", "done", "cause"]);

    slack.click("U0ALICE", "Approve", &three);
    slack.until("it is stale", |state| has(&state["messages"][1]["replies"][1]["text"], "the plan has changed"));
    slack.click("U0ALICE", "Cancel", &three);
    slack.until_posted("Cancelled by person/alice");
    assert_eq!(cluster.instances("web").len(), 2);
}

#[test]
fn answers_refusals_and_progress() {
    needs!(PYTHON);
    let (slack, cluster) = started();
    slack.say("slow");
    for (how, user, channel, text, expected) in [
        ("say", "U0BOB", "D0BOB", "help", "codeupdate &lt;tag&gt; &lt;env&gt;"),
        ("say", "U0CAROL", "D0CAROL", "status", "user U0CAROL has no role"),
        ("say", "U0ALICE", "D0ALICE", "codeupdate api prod", "`prod` is not allowed for this channel"),
        ("command", "U0BOB", "C0OPS", "explain instance/web-0", "instance/web-0\n```"),
        ("command", "U0BOB", "C0RANDOM", "status", "does not list `C0RANDOM`"),
    ] {
        slack.control(how, json!({"user": user, "channel": channel, "text": text}));
        slack.until_posted(expected);
    }
    audited(&cluster, &["U0CAROL", "status", "refused"]);
    let running = slack.until_posted("running\n```\nhalfway");
    cluster.write("go", "");
    assert_eq!(slack.until_posted("succeeded")["ts"], running["ts"]);
}

#[test]
fn nothing_runs_twice_after_duplicates_reconnects_and_a_kill() {
    needs!(PYTHON);
    let (slack, mut cluster) = started();
    slack.control("withhold", json!({}));
    let said = slack.control("say", json!({"text": "<@U0BOT> count", "duplicates": 2}));
    slack.until_withheld(1);
    cluster.until_shown(&["explain", "job/count"], "succeeded");
    cluster.kill_agent();
    cluster.start(&["agent"]);
    slack.until_posted("succeeded");
    for (connections, abrupt) in [(2, false), (3, true)] {
        slack.until("it is connected", |state| list(&state["connections"]).len() == connections);
        slack.control("disconnect", json!({"abrupt": abrupt}));
    }
    slack.until("it is connected", |state| list(&state["connections"]).len() == 4);
    slack.control("redeliver", json!({"event": said["event"]}));
    slack.say("status");
    slack.until_posted("Status");
    slack.until("the last envelopes are acknowledged", |state| {
        list(&state["envelopes"]).iter().filter(|it| it["acked"] == true).count() >= 5
    });
    assert_eq!((cluster.read("count").as_str(), slack.posted("of count").len()), ("once\n", 1));
}

#[test]
fn a_silent_connection_is_replaced() {
    needs!(PYTHON);
    let (slack, cluster) = started();
    until("it is connected", || cluster.log().find("connected to Slack"));
    slack.signal("STOP");
    until("it notices", || cluster.log().find("did not respond to a ping"));
    slack.signal("CONT");
    slack.until("it is connected again", |state| state["connections"][1]["open"] == true);
}

#[test]
fn the_events_api_takes_only_signed_and_recent_requests() {
    needs!(PYTHON);
    let slack = Slack::start();
    let mut cluster = example(&slack);
    cluster.edit("regrow.yaml", "app_token: {file: slack-app.token}", "signing_secret: {file: signing.secret}");
    let http = format!("127.0.0.1:{}", cluster.ports.one());
    cluster.start(&["up", "--http", &http]);
    cluster.until_healthy();
    let url = format!("http://{http}/api/chat/slack");
    assert_eq!(slack.control("verify", json!({"url": url}))["responses"][0]["body"], "test-challenge");
    for (wrong_signature, age, status) in [(true, 0, 403), (false, 310, 403), (false, -310, 403), (false, 280, 200)] {
        let say = json!({"url": url, "channel": "D0BOB", "user": "U0BOB", "text": "status", "duplicates": 1,
            "wrong_signature": wrong_signature, "age": age});
        assert_eq!(slack.control("say", say)["responses"][1]["status"], status, "{age}");
    }
    for (text, plan, paused) in [
        ("pause release", "Pause planned changes?", json!("release (by person/alice in chat)")),
        ("resume", "Resume planned changes?", json!(null)),
    ] {
        slack.control("command", json!({"url": url, "text": text}));
        slack.control("click", json!({"url": url, "action_id": "Approve", "ts": slack.until_posted(plan)["ts"]}));
        cluster.until_status(text, |status| status["paused"] == paused);
    }
    assert_eq!(slack.posted("Status").len(), 1);
}
