//! Who may do what at an agent without keys: root and the user who runs it everything, without a token; another user of the
//! machine, on every listener and every route, a look at the status.

use crate::support::{Cluster, until};
use regrow_testing::needs;
use serde_json::Value;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Debian's user `nobody`.
const NOBODY: u32 = 65534;

struct Agent {
    cluster: Cluster,
    doors: Value,
}

impl Agent {
    fn start(more: &[&str]) -> Agent {
        let mut cluster = Cluster::with_spec(
            "cluster: test\ngroups:\n  a: {size: 1, provider: process, command: [sleep, \"600\"], environment: {PASSWORD: hunter3}}\njobs:\n  j: {exec: {command: [\"true\"]}}\n",
        );
        let any = "127.0.0.1:0";
        let listeners = ["--http", any, "--etcd", any, "--etcd-legacy", any, "--gossip", any, "--rpc", any];
        cluster.start_and_wait(&[&["agent", "--node", "n1"], &listeners[..], more].concat());
        cluster.ok(&["apply", "--wait", "60s"]);
        let doors = serde_json::from_str(&cluster.read("data/doors.json")).expect("JSON");
        Agent { cluster, doors }
    }

    fn at(&self, listener: &str) -> &str {
        self.doors[listener].as_str().expect("an address")
    }

    /// The status that `curl` gets, and the body.
    fn curl(&self, uid: u32, listener: &str, path: &str, words: &[&str]) -> (String, String) {
        let url = format!("http://{}{path}", self.at(listener));
        let said = run(uid, "curl", &[&["-sS", "-m", "60", "-w", "\n%{http_code}"], words, &[&url]].concat());
        let (body, status) = said.trim_end().rsplit_once('\n').unwrap_or(("", &said));
        (status.to_owned(), body.to_owned())
    }

    fn etcdctl(&self, uid: u32, words: &[&str]) -> String {
        run(uid, "etcdctl", &[&["--command-timeout=60s", "--endpoints", self.at("etcd")], words].concat())
    }
}

/// What a program says to a user who is in no group of root's.
fn run(uid: u32, program: &str, words: &[&str]) -> String {
    let mut command = Command::new(program);
    command.args(words).current_dir("/").env("ETCDCTL_API", "3").env("HOME", "/").stdin(Stdio::null());
    command.uid(uid).gid(uid);
    let output = command.output().unwrap_or_else(|error| panic!("{program} runs: {error}"));
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

const JSON: [&str; 4] = ["-H", "content-type: application/json", "-d", "{}"];

/// Every route over HTTP: what another user gets is refused as that user's, and root gets past the guard without a token.
#[test]
fn http_routes() {
    needs!(Root, "curl");
    let agent = Agent::start(&[]);
    for path in ["/api/health", "/api/status", "/api/members", "/metrics"] {
        assert_eq!(agent.curl(NOBODY, "http", path, &[]).0, "200", "{path}");
    }
    let reads = [
        "/api/plan",
        "/api/explain/group/a",
        "/api/templates/t",
        "/api/events",
        "/api/instances/a-0/logs",
        "/api/jobs",
        "/api/jobs/j",
        "/api/runs",
        "/api/runs/0123456789abcdef/log",
        "/api/schedules",
        "/api/workers",
        "/api/tokens",
        "/api/audit",
        "/api/gossip/monitor",
        "/ansible/adhoc/?host=a&mod=shell&args=id",
        "/ansible/results/0123456789abcdef",
        "/unheard-of",
    ];
    let changes = [
        "/api/plan",
        "/api/apply",
        "/api/groups/a/scale",
        "/api/groups/a/replace",
        "/api/groups/a/restart",
        "/api/instances/a-0/restart",
        "/api/pause",
        "/api/resume",
        "/api/halt",
        "/api/runs",
        "/api/join",
        "/api/leave",
        "/api/tokens",
        "/api/gossip/event",
        "/api/gossip/query",
        "/api/gossip/tags",
        "/api/gossip/force-leave",
        "/api/gossip/keys",
        "/ansible/role/",
        "/ansible/update-code/",
        "/ansible/set_eip/",
    ];
    let all = reads.iter().map(|path| (path, &[][..])).chain(changes.iter().map(|path| (path, &JSON[..])));
    for (path, words) in all {
        let (status, said) = agent.curl(NOBODY, "http", path, words);
        assert!(status == "403" && said.contains("user 65534 of this machine may not"), "{path}: {status} {said}");
        assert!(!said.contains("hunter3"), "{path}: {said}");
    }
    // The agent's own user does it all, without a token.
    for path in ["/api/events", "/api/jobs", "/api/tokens", "/api/instances/a-0/logs"] {
        assert_eq!(agent.curl(0, "http", path, &[]).0, "200", "{path}");
    }
    let scaled = agent.curl(0, "http", "/api/groups/a/scale", &[&JSON[..3], &["{\"size\": 2}"]].concat());
    assert_eq!(scaled.0, "200", "{}", scaled.1);
    let refused = until("the audit log tells", || {
        let told = agent.cluster.ok(&["audit", "--json", "--last", "1000", "--who", "user/65534"]);
        told.contains("/api/apply").then_some(told)
    });
    assert!(refused.contains("\"outcome\":\"refused\""), "{refused}");
}

/// Nobody is asked for a token where there are no keys: who makes one is told.
#[test]
fn tokens_count_once_there_are_keys() {
    needs!(Root);
    let mut cluster = Cluster::empty();
    cluster.start_and_wait(&["agent", "--node", "n1"]);
    let made = cluster.run(&["token", "create", "ci", "--role", "reader"]);
    let said = String::from_utf8_lossy(&made.stderr);
    assert!(made.status.success() && said.contains("no keys") && said.contains("regrow init"), "{said}");
}

#[test]
fn the_store_is_closed_by_default() {
    needs!(Root, "curl", "etcdctl");
    let agent = Agent::start(&[]);
    agent.cluster.ok(&["kv", "put", "/app/a", "hunter5"]);
    for words in [&["get", "/app/a"][..], &["put", "/app/a", "changed"], &["lease", "grant", "60"]] {
        assert!(agent.etcdctl(NOBODY, words).contains("permission denied"), "{words:?}");
    }
    for (listener, path) in [("etcd", "/v2/keys/app/a"), ("etcd-legacy", "/v2/keys/app/a"), ("http", "/v1/kv/app/a")] {
        for words in [&[][..], &["-X", "PUT", "-d", "value=changed"]] {
            let (status, said) = agent.curl(NOBODY, listener, path, words);
            assert!(["401", "403"].contains(&status.as_str()) && !said.contains("hunter5"), "{path}: {status} {said}");
        }
    }
    assert_eq!(agent.cluster.ok(&["kv", "get", "/app/a"]).trim(), "hunter5");
}

/// With `--local-users keys`, by etcd 3's gRPC and JSON, and etcd 2 on both ports: keys of their own, and nothing of Regrow's own, also not among others.
#[test]
fn etcd() {
    needs!(Root, "curl", "etcdctl");
    let agent = Agent::start(&["--local-users", "keys"]);
    assert_eq!(agent.etcdctl(NOBODY, &["put", "/app/a", "1"]), "OK\n");
    let all = agent.etcdctl(NOBODY, &["get", "", "--prefix"]);
    assert!(all.contains("/app/a\n1\n") && !all.contains("/regrow/") && !all.contains("hunter3"), "{all}");
    for words in [
        &["get", "/regrow/", "--prefix"][..],
        &["put", "/regrow/desired/cluster", "x"],
        &["del", "", "--prefix"],
        &["watch", "/regrow/", "--prefix"],
        &["compact", "3"],
        &["snapshot", "save", "/tmp/never-written"],
    ] {
        let said = agent.etcdctl(NOBODY, words);
        assert!(said.contains("permission denied") || said.contains("PermissionDenied"), "{words:?}: {said}");
    }
    assert!(agent.etcdctl(0, &["get", "/regrow/", "--prefix", "--keys-only"]).contains("/regrow/desired/group/a"));
    // `/regrow/desired/cluster` in base64, and every key there is.
    let own = r#"{"key":"L3JlZ3Jvdy9kZXNpcmVkL2NsdXN0ZXI=","value":"eA=="}"#;
    assert_eq!(agent.curl(NOBODY, "etcd", "/v3/kv/put", &["-d", own]).0, "403");
    let every = agent.curl(NOBODY, "etcd", "/v3/kv/range", &["-d", r#"{"key":"AA==","range_end":"AA=="}"#]);
    assert!(every.0 == "200" && every.1.contains("L2FwcC9h") && !every.1.contains("L3JlZ3Jvdy"), "{every:?}");
    for listener in ["etcd", "etcd-legacy"] {
        let put =
            |uid, key: &str| agent.curl(uid, listener, &format!("/v2/keys{key}"), &["-X", "PUT", "-d", "value=1"]);
        assert_eq!(put(NOBODY, "/two").0, "201", "{listener}");
        agent.curl(0, listener, "/v2/keys/two", &["-X", "DELETE"]);
        let listed = agent.curl(NOBODY, listener, "/v2/keys/?recursive=true", &[]);
        assert!(listed.0 == "200" && !listed.1.contains("hunter3"), "{listed:?}");
    }
}

/// Serf's RPC: the members may be seen, nothing else.
#[test]
fn serf_rpc() {
    needs!(Root, "serf");
    let agent = Agent::start(&[]);
    let rpc = format!("-rpc-addr={}", agent.at("rpc"));
    assert!(run(NOBODY, "serf", &["members", &rpc]).contains("n1"));
    for words in [
        &["event", &rpc, "deploy"][..],
        &["query", &rpc, "load"],
        &["force-leave", &rpc, "n2"],
        &["keys", &rpc, "-list"],
        &["leave", &rpc],
    ] {
        let said = run(NOBODY, "serf", words);
        assert!(said.contains("user 65534 of this machine may not"), "{words:?}: {said}");
    }
    assert!(run(0, "serf", &["event", &rpc, "deploy"]).contains("dispatched"));
}

/// `--local-users` gives more, or nothing.
#[test]
fn the_setting() {
    needs!(Root, "curl", "etcdctl");
    let agent = Agent::start(&["--local-users", "operator"]);
    assert_eq!(agent.curl(NOBODY, "http", "/api/groups/a/scale", &[&JSON[..3], &["{\"size\": 2}"]].concat()).0, "200");
    assert_eq!(agent.curl(NOBODY, "http", "/api/tokens", &[]).0, "403");
    drop(agent);
    let agent = Agent::start(&["--local-users", "none"]);
    assert_eq!(agent.curl(NOBODY, "http", "/api/status", &[]).0, "403");
    assert!(agent.etcdctl(NOBODY, &["get", "/app/a"]).contains("permission denied"));
}

/// The command line of a check can have a password.
#[test]
fn the_status_shows_states_without_reasons() {
    needs!(Root, "curl");
    let agent = Agent::start(&[]);
    let service = "services: {a: {checks: [{script: [sh, -c, 'exit 2', hunter4]}]}}";
    agent.cluster.write(
        "regrow.yaml",
        &format!("cluster: test\n{service}\ngroups: {{b: {{service: a, command: [sleep, '600']}}}}"),
    );
    agent.cluster.ok(&["apply"]);
    agent.cluster.until_shown(&["status", "--json"], "hunter4");
    let of_consul = ["/v1/health/service/a", "/v1/health/state/any", "/v1/agent/checks", "/v1/health/node/n1"];
    agent.curl(0, "http", of_consul[0], &[]).1.find("hunter4").expect("root sees the output");
    let (_, found) = agent.curl(NOBODY, "http", "/v1/health/checks/a?filter=Output+contains+hunter4", &[]);
    assert_eq!(found, "[]");
    for path in ["/api/status", "/api/services", "/", "/ui/services"].into_iter().chain(of_consul) {
        let (status, text) = agent.curl(NOBODY, "http", path, &[]);
        assert!(status == "200" && text.contains("b-0") && !text.contains("hunter4"), "{path}: {text}");
    }
}
