//! Incidents in Slack.

use super::servers::{Slack, has, list};
use crate::support::etcd::Etcd;
use crate::support::needs::PYTHON;
use crate::support::small::Small;
use crate::support::{Cluster, signal, until};
use regrow_testing::needs;
use serde_json::{Value, json};

const SPEC: &str = r##"
cluster: shop
notify:
  ops:
    slack: {token: {file: slack.token}, channel: "#ops", url: "BASE/api"}
    on: [failed, healed, job-failed, node-lost]
    resolve_after: 2s
jobs:
  backup: {exec: {command: [test, -e, works]}}
  shout: {exec: {command: ["./<!channel>```@here"]}}
"##;

fn target(cluster: &Cluster) -> Value {
    serde_json::from_str::<Value>(&cluster.ok(&["notify", "ls", "--json"])).expect("JSON")[0].take()
}

#[test]
fn forty_events_are_one_message() {
    needs!(PYTHON);
    let slack = Slack::start();
    slack.control("settings", json!({"burst": 1}));
    let web = "{size: 4, command: [sh, -c, 'test ! -e broken && exec sleep 600'], backoff: {max: 1s}}";
    let mut cluster = slack.cluster(&format!("{SPEC}groups:\n  web: {web}\n"));
    cluster.up_healthy();
    cluster.write("broken", "");
    cluster.pids("web").iter().for_each(|(_, pid, _)| signal(*pid as u32, "KILL"));
    until("forty events", || target(&cluster)["incidents"][0]["events"].as_u64().filter(|events| *events >= 40));
    assert!(cluster.ok(&["notify", "ls"]).contains("group/web"));
    std::fs::remove_file(cluster.path("broken")).expect("it is there");

    let message = slack.until_posted("Resolved after");
    assert!(has(&message["text"], "group/web has failed"), "{message}");
    slack.until_posted("exited with code 1");
    let state = slack.state();
    assert_eq!(list(&state["messages"]).len(), 1);
    assert!((1..8).contains(&list(&state["messages"][0]["replies"]).len()));
    assert!(list(&state["calls"]).iter().all(|call| call["status"] == 200), "the rate limit was kept");
}

#[test]
fn nothing_is_posted_twice_after_a_kill_between_post_and_record() {
    needs!(PYTHON);
    let slack = Slack::start();
    slack.control("settings", json!({"page_size": 2}));
    (0..3).for_each(|_| drop(slack.say("is not listening")));
    let mut cluster = slack.cluster(SPEC);
    cluster.up_healthy();
    // First the message, then a reply in its thread.
    for kills in 1..=2 {
        let before = target(&cluster)["last_sent"].take();
        slack.control("withhold", json!({}));
        cluster.run(&["job", "run", "backup"]);
        slack.until_withheld(kills);
        cluster.kill_agent();
        cluster.up_healthy();
        until("the post is recorded", || (target(&cluster)["last_sent"] != before).then_some(()));
    }
    cluster.write("works", "");
    cluster.ok(&["job", "run", "backup"]);
    assert!(has(&slack.until_posted("Resolved after")["text"], "2 events"));
    assert_eq!((slack.posted("job/backup has failed").len(), slack.posted("Details").len()), (1, 1));
}

#[test]
fn a_new_leader_edits_the_message_of_the_old_one_and_reports_a_lost_node() {
    needs!(PYTHON, "etcd");
    let slack = Slack::start();
    let etcd = Etcd::start(1);
    let (mut first, mut second) = (slack.cluster(SPEC), Cluster::empty());
    let (store, gossip) = (etcd.urls(), format!("127.0.0.1:{}", first.ports.one()));
    first.start(&["up", "--node", "n1", "--store", &store, "--gossip", &gossip]);
    first.until_healthy();
    second.start(&[
        "agent",
        "--node",
        "n2",
        "--jobs",
        "1",
        "--store",
        &store,
        "--gossip",
        "127.0.0.1:0",
        "--join",
        &gossip,
    ]);
    second.until_shown(&["serf", "members"], "n1");
    first.run(&["job", "run", "backup"]);
    slack.until_posted("job/backup has failed");
    first.kill_agent();
    first.write("works", "");
    second.ok(&["job", "run", "backup"]);
    slack.until_posted("node/n1 is lost");
    slack.until_posted("Resolved after");
    assert_eq!(list(&slack.state()["messages"]).len(), 2);
}

#[test]
fn a_target_that_is_added_gets_no_history() {
    needs!(PYTHON);
    let slack = Slack::start();
    let mut cluster = slack.cluster(SPEC);
    let spec = cluster.read("regrow.yaml");
    cluster.write("regrow.yaml", &format!("cluster: shop\n{}", &spec[spec.find("jobs:").expect("jobs")..]));
    cluster.up_healthy();
    cluster.fails(1, &["job", "run", "backup"]);
    cluster.write("regrow.yaml", &spec);
    cluster.ok(&["apply"]);
    cluster.run(&["job", "run", "shout"]);
    slack.until_posted("job/shout has failed");
    assert_eq!(list(&target(&cluster)["incidents"]).len(), 1);
}

#[test]
fn retry_after_is_kept_and_text_stays_text() {
    needs!(PYTHON);
    let slack = Slack::start();
    slack.control("fault", json!({"method": "chat.postMessage", "status": 429, "retry_after": 3}));
    let mut cluster = slack.cluster(SPEC);
    cluster.up_healthy();
    cluster.run(&["job", "run", "shout"]);
    let message = slack.until_posted("&lt;!channel&gt;'''@here");
    assert!(!list(&message["blocks"]).is_empty(), "{message}");
    assert!(list(&message["blocks"]).iter().all(|block| block["text"]["verbatim"] == true));
    let state = slack.state();
    assert_eq!((&state["calls"][0]["status"], &state["early_calls"]), (&json!(429), &json!(0)));
}

#[test]
fn a_full_disk_is_reported_although_the_store_takes_no_writes() {
    needs!(Root, PYTHON);
    let slack = Slack::start();
    let mut cluster = slack.cluster(&SPEC.replace("node-lost", "disk-full"));
    let data = cluster.path("data");
    let disk = Small::mount(&data);
    // No message gets out before the store has used up the room that it keeps in advance.
    std::fs::remove_file(cluster.path("slack.token")).expect("it is there");
    cluster.up_healthy();
    disk.fill();
    for bytes in [1 << 20, 1 << 17, 1 << 14, 1 << 11, 1 << 8] {
        cluster.write("value", &"x".repeat(bytes));
        let value = || std::fs::File::open(cluster.path("value")).expect("it is there");
        while cluster.command(&["kv", "put", "filler"]).stdin(value()).output().expect("it runs").status.success() {}
    }
    cluster.write("slack.token", "xoxb-test");
    slack.until_posted("is running out of space");
    assert!(!cluster.run(&["kv", "put", "filler", &"x".repeat(256)]).status.success());
    disk.free();
    slack.until_posted("Resolved after");
    assert_eq!(list(&slack.state()["messages"]).len(), 1);
}
