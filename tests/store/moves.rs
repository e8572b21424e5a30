//! `regrow store move`: from an agent's own store to a real etcd of three members and back, under load, with agents, doors and
//! watches going on; and with `kill -9` of the mover and of the agent on the way.
//! A second or so of load by default, longer with `REGROW_FULL=1`.

use crate::support::etcd::Etcd;
use crate::support::{Cluster, until};
use regrow_store::relocate::{COPY, MOVED, MOVER, PLACE, RESERVED};
use regrow_store::suite::load::{Load, Watcher};
use regrow_store::{
    KeyValue, LeaseGrantRequest, LeaseId, PutRequest, RangeRequest, Remote, Store, WatchItem, WatchRequest,
};
use regrow_testing::{needs, size};
use serde_json::Value;
use std::process::{Child, Stdio};
use std::time::Duration;
use tokio::runtime::Runtime;

/// Writers; with the pause between two writes of each, 1,000 a second in all.
const WRITERS: usize = 10;
const PAUSE: Duration = Duration::from_millis(10);

/// Between two looks at whether a mover has ended.
const LOOK: Duration = Duration::from_millis(100);

/// An agent with an etcd door, and a runtime for clients of it.
struct Site {
    cluster: Cluster,
    door: String,
    runtime: Runtime,
}

impl Site {
    fn start() -> Site {
        let mut cluster = Cluster::empty();
        let door = format!("127.0.0.1:{}", cluster.ports.one());
        cluster.start_and_wait(&["agent", "--node", "a", "--etcd", &door]);
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        Site { cluster, door: format!("http://{door}"), runtime: runtime.expect("a runtime") }
    }

    fn restart(&mut self) {
        let door = self.door.trim_start_matches("http://").to_owned();
        self.cluster.start_and_wait(&["agent", "--node", "a", "--etcd", &door]);
    }

    fn client(&self) -> Remote {
        let _within = self.runtime.enter();
        Remote::new([&self.door]).expect("an endpoint")
    }

    fn keys(&self, store: &Remote, prefix: &'static str) -> Vec<KeyValue> {
        self.runtime.block_on(async {
            let found = store.range(RangeRequest::prefix(prefix)).await;
            found.expect("the store answers").kvs
        })
    }

    fn mover(&self, to: &str) -> Child {
        let mut command = self.cluster.command(&["store", "move", "--to", to, "--json"]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary runs")
    }

    fn moves(&self, to: &str) -> Value {
        let output = self.mover(to).wait_with_output().expect("it ends");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "move to {to}: {said}\n{}", self.cluster.log());
        serde_json::from_slice(&output.stdout).expect("JSON")
    }
}

/// What users have in a store: keys, values and leases, in order.
fn contents(site: &Site, store: &Remote) -> Vec<(Vec<u8>, Vec<u8>, i64)> {
    let keys = site.keys(store, "").into_iter().filter(|kv| !kv.key.starts_with(RESERVED.as_bytes()));
    keys.map(|kv| (kv.key.to_vec(), kv.value.to_vec(), kv.lease.0)).collect()
}

/// Under 200 writes a second, or 1,000 at full size, from the agent's store to three etcd members, and back again: every
/// acknowledged write is there, watches and agents go on, a lease and its keys come along, and the place that was left is
/// not needed any more.
#[test]
fn there_and_back_under_load() {
    needs!("etcd");
    let mut etcd = Etcd::start(3);
    let mut site = Site::start();
    let client = site.client();
    let mut other = Cluster::empty();
    other.start_and_wait(&["agent", "--node", "b", "--store", &site.door]);
    let lease = LeaseId(0x5107);
    site.runtime.block_on(async {
        for key in 0..size(300, 20_000) {
            client.put(PutRequest::new(format!("k/{key:05}"), format!("value {key}"))).await.expect("put");
        }
        client.lease_grant(LeaseGrantRequest { id: lease, ttl: 600 }).await.expect("a lease");
        client.put(PutRequest { lease, ..PutRequest::new("leased", "1") }).await.expect("put");
    });
    let mut load = site.runtime.block_on(async { Load::start(&site.client(), WRITERS, size(5 * PAUSE, PAUSE)) });
    let watcher = site.runtime.block_on(Watcher::start(&client));
    let some = size(300, 20_000);
    site.runtime.block_on(load.more(some));

    let urls = etcd.urls();
    let check: Value =
        serde_json::from_str(&site.cluster.ok(&["store", "move", "--to", &urls, "--dry-run", "--json"])).expect("JSON");
    assert_eq!(check["resumed"], false, "{check}");
    assert!(etcd.keys("").is_empty(), "a rehearsal changes nothing");
    let moved = site.moves(&urls);
    assert!(moved["copied"].as_i64() > moved["decided"].as_i64(), "{moved}");
    site.runtime.block_on(load.more(some));
    assert!(!etcd.keys("load/").is_empty() && etcd.keys(COPY).is_empty() && !etcd.keys(PLACE).is_empty());

    // Both agents act on the new place: a spec given to one is seen by the other.
    let applied = |site: &Site, other: &Cluster, name: &str, words: &[&str]| {
        site.cluster.write("regrow.yaml", &format!("cluster: {name}\n"));
        site.cluster.ok(words);
        for agent in [&site.cluster, other] {
            agent.until_status("the spec is known", |status| status["cluster"] == name);
        }
    };
    applied(&site, &other, "moved", &["apply"]);

    // A restart goes to the new place, whatever the settings say.
    site.cluster.kill_agent();
    site.restart();
    site.runtime.block_on(load.more(some));
    let direct = etcd.with(|store| async move { store });
    assert_eq!(contents(&site, &direct).iter().filter(|(key, ..)| key.starts_with(b"k/")).count(), size(300, 20_000));
    let leased = site.keys(&direct, "leased");
    assert_eq!((leased.len(), leased[0].lease), (1, lease));

    // And back, to the agent where it came from; the etcd is not needed afterwards.
    let back = site.moves("hosted");
    assert!(back["decided"].as_i64() > moved["copied"].as_i64(), "{back}");
    site.runtime.block_on(load.more(some));
    for member in 0..3 {
        etcd.members.kill(member);
    }
    site.runtime.block_on(load.more(some));
    applied(&site, &other, "back", &["apply", "--replace-cluster", "moved"]);
    site.runtime.block_on(load.end(&client));
    site.runtime.block_on(watcher.catches_up(&client));
    let before = contents(&site, &client);
    site.cluster.kill_agent();
    site.restart();
    let after = contents(&site, &client);
    let users = |all: &[(Vec<u8>, Vec<u8>, i64)]| -> Vec<(Vec<u8>, Vec<u8>, i64)> {
        all.iter().filter(|(key, ..)| !key.starts_with(b"/regrow/")).cloned().collect()
    };
    assert_eq!(users(&before), users(&after), "what is hosted is durable");
}

/// A backup of a store that was moved is restored where the store was hosted before. It does not lead back to the lost one,
/// and the folder's old store is kept aside.
#[test]
fn a_restore_counts_after_a_move() {
    needs!("etcd");
    let mut etcd = Etcd::start(1);
    let mut site = Site::start();
    assert!(site.moves(&etcd.urls())["copied"].is_i64());
    site.cluster.ok(&["kv", "put", "color", "green"]);
    site.cluster.ok(&["store", "snapshot", "backup.db"]);
    let data = site.cluster.path("data");
    let data = data.to_str().expect("UTF-8");
    let said = site.cluster.fails(3, &["store", "restore", "backup.db", "--data", data]);
    assert!(said.contains("stop it first"), "{said}");
    site.cluster.kill_agent();
    etcd.members.kill(0);
    site.cluster.write("damaged.db", "no snapshot");
    site.cluster.fails(1, &["store", "restore", "damaged.db", "--data", data]);
    assert!(site.cluster.path("data/store").exists(), "a restore that fails changes nothing");
    site.cluster.ok(&["store", "restore", "backup.db", "--data", data]);
    let aside = |name: &str| name.starts_with("store-before-");
    let names = std::fs::read_dir(data).expect("a folder").map(|entry| entry.expect("an entry").file_name());
    assert!(names.filter_map(|name| name.into_string().ok()).any(|name| aside(&name)), "the old store is kept");
    site.restart();
    assert_eq!(site.cluster.ok(&["kv", "get", "color"]).trim(), "green");
    site.cluster.ok(&["store", "status"]);
    site.cluster.kill_agent();
    site.cluster.fails(3, &["store", "restore", "backup.db", "--data", data]);
}

/// The address of the store changes: `store move` to another member of the same etcd copies nothing, and `--store` with
/// one counts at the next start. Another store is never taken for it.
#[test]
fn a_new_address_is_not_a_move() {
    needs!("etcd");
    let mut etcd = Etcd::start(3);
    let mut site = Site::start();
    let urls: Vec<String> = etcd.urls().split(',').map(str::to_owned).collect();
    let uses = |site: &Site, url: &str| {
        until("the address is in use and remembered", || {
            let text = std::fs::read_to_string(site.cluster.path("data/store.json")).ok()?;
            let standing: Value = serde_json::from_str(&text).ok()?;
            (standing["place"]["urls"] == serde_json::json!([url]) && standing["cluster"].is_string()).then_some(())
        });
    };
    let restart = |site: &mut Site, store: &str| {
        site.cluster.kill_agent();
        let door = site.door.trim_start_matches("http://").to_owned();
        site.cluster.start_and_wait(&["agent", "--node", "a", "--etcd", &door, "--store", store]);
    };
    let cluster = |site: &Site| site.runtime.block_on(site.client().cluster()).expect("the agent answers");
    let before = cluster(&site);
    assert!(site.moves(&urls[0])["copied"].is_i64());
    uses(&site, &urls[0]);
    assert_eq!(site.moves(&urls[1])["same_store"], true);
    uses(&site, &urls[1]);
    etcd.members.kill(0);
    let put = || site.cluster.run(&["kv", "put", "color", "green"]).status.success().then_some(());
    until("the old address is not needed", put);
    etcd.members.restart(0);

    // An address that does not lead to the store from this machine is not used.
    let wrong = r#"{"place": {"urls": ["http://127.0.0.1:1"]}}"#;
    let right = site.cluster.ok(&["kv", "get", PLACE, "--store", &urls[1]]);
    site.cluster.ok(&["kv", "put", PLACE, wrong, "--store", &urls[1]]);
    until("the address is refused", || site.cluster.log().contains("the address in use is kept").then_some(()));
    site.cluster.ok(&["kv", "put", PLACE, right.trim(), "--store", &urls[1]]);
    uses(&site, &urls[1]);

    restart(&mut site, &urls[2]);
    uses(&site, &urls[2]);
    assert_eq!(cluster(&site), before, "clients find the same cluster wherever the store is");
    let other = Site::start();
    restart(&mut site, &other.door);
    uses(&site, &urls[2]);
    assert!(site.cluster.ok(&["kv", "get", "color"]).contains("green"));
    assert!(site.cluster.log().contains("--store leads elsewhere"), "{}", site.cluster.log());
}

mod long {
    use super::*;

    /// kill -9 of the mover when it has left each of its marks, and of the agent: before the decision the store is where it was
    /// and the next mover goes on; after it, all go over without the mover. Nothing acknowledged is lost.
    #[test]
    fn killed_on_the_way() {
        needs!("etcd");
        let etcd = Etcd::start(3);
        let mut site = Site::start();
        let client = site.client();
        site.runtime.block_on(async {
            for key in 0..300 {
                client.put(PutRequest::new(format!("k/{key:03}"), "value")).await.expect("put");
            }
        });
        let mut load = site.runtime.block_on(async { Load::start(&site.client(), WRITERS, size(25, 10) * PAUSE) });
        site.runtime.block_on(load.more(100));
        let urls = etcd.urls();
        let direct = etcd.with(|store| async move { store });
        let decided = |kv: &KeyValue| kv.value.windows(8).any(|some| some == b"\"copied\"");
        // What is waited for, and where.
        type Mark = (&'static str, bool, bool);
        let marks: [Mark; 5] = [
            (MOVER, true, false),
            (COPY, false, false),
            ("load/0", false, false),
            (MOVED, true, false),
            (MOVED, true, true),
        ];
        for (key, at_source, decision) in marks {
            // After the decision nobody but the target is left to do anything: both are killed.
            for agent_too in if decision { &[true][..] } else { &[false, true] }.iter().copied() {
                let store = if at_source { client.clone() } else { direct.clone() };
                let mut watch = site.runtime.block_on(store.watch(WatchRequest::key(key))).expect("a watch");
                // One that was killed holds its lease for some seconds.
                let mut mover = until("a mover begins", || {
                    let mut mover = site.mover(&urls);
                    let begins = site.runtime.block_on(async {
                        loop {
                            match tokio::time::timeout(LOOK, watch.next()).await {
                                Ok(item) => {
                                    let WatchItem::Events { events, .. } = item?.ok()? else { continue };
                                    let put = |kv: &KeyValue| !kv.value.is_empty() && (!decision || decided(kv));
                                    if events.iter().any(|event| put(&event.kv)) {
                                        return Some(());
                                    }
                                }
                                // It was refused: the lease of the one before has not ended yet.
                                Err(_) if mover.try_wait().ok()?.is_some() => return None,
                                Err(_) => {}
                            }
                        }
                    });
                    if begins.is_none() {
                        let _ = mover.kill();
                        let _ = mover.wait();
                    }
                    begins.map(|()| mover)
                });
                mover.kill().expect("it can be killed");
                mover.wait().expect("it ends");
                if agent_too {
                    site.cluster.kill_agent();
                    site.restart();
                }
                site.runtime.block_on(load.more(50));
                // The door tells of the old place, where there is never a copy, or of the new one.
                let is_moved = until("the fence is gone", || {
                    let found = site.runtime.block_on(client.range(RangeRequest::prefix(RESERVED))).ok()?;
                    let has = |key: &str| found.kvs.iter().any(|kv| kv.key == key);
                    (!has(MOVED)).then(|| has(COPY) || has(PLACE))
                });
                if decision {
                    assert!(is_moved, "what is decided stays decided");
                    until("the move is finished without its mover", || etcd.keys(COPY).is_empty().then_some(()));
                }
                if is_moved {
                    site.runtime.block_on(load.more(50));
                    site.runtime.block_on(load.end(&client));
                    site.runtime.block_on(load.end(&direct));
                    return;
                }
            }
        }
        panic!("the last mark is the decision");
    }
}
