//! Metrics as Prometheus reads them: with the settings of the guide, the alert rules and the dashboard that Regrow ships.

use crate::support;
use crate::support::{Cluster, guide, signal, until};
use regrow_testing::{Process, needs};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// One instance that ends at once, and fails its check, while there is a file `broken`.
const SPEC: &str = r#"
cluster: shop
store: {backup: {every: 2s, keep: 2, to: ROOT/backups}}
services:
  web: {checks: [{script: [test, "!", -e, ROOT/broken], interval: 200ms}]}
groups:
  web:
    service: web
    size: 1
    provider: process
    command: [sh, -c, "test ! -e ROOT/broken && exec sleep 600"]
    port: PORTS
templates:
  list: {source: list.j2, destination: out/list}
"#;

fn file(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn dashboard() -> Value {
    serde_json::from_str(&file("packaging/monitoring/regrow-dashboard.json")).expect("JSON")
}

/// Two agents with keys: `n1` hosts the store, and `n2` uses it.
struct Pair {
    store: Cluster,
    other: Cluster,
    etcd: String,
}

impl Pair {
    fn start() -> Pair {
        let (mut store, other) = (Cluster::empty(), Cluster::with_spec(SPEC));
        other.write("list.j2", "{% for name, all in services | items %}{{ name }}: {{ all | length }}\n{% endfor %}");
        store.ok(&["init", "--node", "n1", "--address", "127.0.0.1"]);
        store.ok(&["key", "node", "n2", "--address", "127.0.0.1"]);
        std::fs::create_dir(other.path("data")).expect("a folder");
        std::fs::rename(store.path("n2-keys"), other.path("data/keys")).expect("on one file system");
        let etcd = format!("127.0.0.1:{}", store.ports.one());
        let mut pair = Pair { store, other, etcd };
        pair.start_store();
        let url = format!("https://{}", pair.etcd);
        let any = "127.0.0.1:0";
        pair.other.start_and_wait(&["agent", "--node", "n2", "--http", any, "--gossip", any, "--store", &url]);
        pair.other.ok(&["apply", "--wait", "60s"]);
        pair
    }

    fn start_store(&mut self) {
        let http = match self.store.path("data/doors.json").exists() {
            true => address(&self.store),
            false => format!("127.0.0.1:{}", self.store.ports.one()),
        };
        self.store.start_and_wait(&[
            "agent",
            "--node",
            "n1",
            "--etcd",
            &self.etcd,
            "--http",
            &http,
            "--gossip",
            "127.0.0.1:0",
        ]);
    }
}

fn address(cluster: &Cluster) -> String {
    cluster.listener("http")
}

/// A Prometheus with the guide's settings. Its minutes last a second.
struct Prometheus {
    _process: Process,
    address: String,
}

impl Prometheus {
    fn start(pair: &mut Pair) -> Prometheus {
        guide::run("guide/monitoring.md", |shell| {
            shell.current_dir(pair.store.folder.path()).env("REGROW_DATA", pair.store.path("data"));
        });
        let folder = pair.store.path("prometheus");
        std::fs::create_dir(&folder).expect("a folder");
        std::fs::copy(pair.store.path("regrow.token"), folder.join("regrow.token")).expect("the guide made it");
        std::fs::copy(pair.store.path("data/keys/ca.pem"), folder.join("ca.pem")).expect("`init` made it");
        let rules = file("packaging/monitoring/regrow.rules.yml");
        std::fs::write(folder.join("regrow.rules.yml"), quick(&rules)).expect("written");
        let page = file("docs/guide/monitoring.md");
        let (_, settings) = page.split_once("```yaml\n").expect("the settings");
        let (settings, _) = settings.split_once("```").expect("their end");
        let settings = settings.replace("/etc/prometheus", folder.to_str().expect("UTF-8"));
        let targets = format!("{:?}, {:?}", address(&pair.store), address(&pair.other));
        let settings = settings.replace("\"10.0.0.11:8500\"", &targets);
        let often = "global: {scrape_interval: 500ms, scrape_timeout: 500ms, evaluation_interval: 500ms}\n";
        std::fs::write(folder.join("prometheus.yml"), format!("{often}{settings}")).expect("written");
        let address = format!("127.0.0.1:{}", pair.store.ports.one());
        let log = std::fs::File::create(folder.join("log")).expect("a log");
        let mut command = Command::new("prometheus");
        command.current_dir(&folder).args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        command.arg(format!("--web.listen-address={address}")).stdout(Stdio::null()).stderr(log);
        let process = command.spawn().expect("prometheus is installed: make test installs it");
        let prometheus = Prometheus { _process: Process(process), address };
        until("Prometheus answers", || prometheus.ask("/api/v1/alerts"));
        prometheus
    }

    fn ask(&self, path: &str) -> Option<Value> {
        let answer = support::http::try_ask(&self.address, "GET", path, "").ok()?.json();
        (answer["status"] == "success").then(|| answer["data"].clone())
    }

    /// The result of a query.
    fn query(&self, query: &str) -> Option<Vec<Value>> {
        let words: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        self.ask(&format!("/api/v1/query?query={words}"))?["result"].as_array().cloned()
    }

    /// The alerts that fire, with their summaries.
    fn firing(&self) -> Vec<(String, String)> {
        let alerts = self.ask("/api/v1/alerts").expect("Prometheus answers");
        let firing = alerts["alerts"].as_array().into_iter().flatten().filter(|alert| alert["state"] == "firing");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        firing.map(|alert| (text(&alert["labels"]["alertname"]), text(&alert["annotations"]["summary"]))).collect()
    }

    /// Waits until an alert fires, or does not any more.
    fn until(&self, alert: &str, fires: bool) -> String {
        until(&format!("{alert} fires: {fires}"), || {
            let found = self.firing().into_iter().find(|(name, _)| name == alert);
            (found.is_some() == fires).then(|| found.map(|(_, summary)| summary).unwrap_or_default())
        })
    }
}

/// Rules with seconds in place of minutes.
fn quick(rules: &str) -> String {
    let is_minutes = |word: &str| word.strip_suffix('m').is_some_and(|n| !n.is_empty() && n.parse::<u32>().is_ok());
    let mut text = String::new();
    for word in rules.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let end = word.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        match is_minutes(end) {
            true => text.push_str(&word.replacen('m', "s", 1)),
            false => text.push_str(word),
        }
    }
    text
}

/// The names of metrics in a text.
fn names(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let metrics = words.filter(|word| word.starts_with("regrow_") || word.starts_with("process_"));
    metrics.map(|name| name.trim_end_matches("_bucket").to_owned()).collect()
}

/// What the rules, the dashboard and the guide use is what agents tell; Prometheus' own linter finds no fault with it.
fn compare_names(pair: &Pair) {
    let scrape = |cluster: &Cluster| {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "-m", "60", "-i", "--cacert"]).arg(pair.store.path("data/keys/ca.pem")).arg("-H");
        curl.arg(format!("authorization: Bearer {}", pair.store.read("regrow.token").trim()));
        let output = curl.arg(format!("https://{}/metrics", address(cluster))).output().expect("curl runs");
        let text = String::from_utf8(output.stdout).expect("UTF-8").replace('\r', "");
        let (head, page) = text.split_once("\n\n").expect("a response");
        assert!(head.contains("content-type: text/plain; version=0.0.4"), "{text}");
        page.to_owned()
    };
    until("the clock is measured", || scrape(&pair.other).contains("regrow_clock_offset_seconds").then_some(()));
    let pages = [scrape(&pair.store), scrape(&pair.other)];
    for page in &pages {
        let mut linter = Command::new("promtool");
        let linter =
            linter.args(["check", "metrics"]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut linter = linter.spawn().expect("promtool is installed");
        linter.stdin.take().expect("piped").write_all(page.as_bytes()).expect("it reads");
        let output = linter.wait_with_output().expect("it ends");
        assert!(output.status.success(), "{}\n{page}", String::from_utf8_lossy(&output.stderr));
    }
    let metrics = |page: &String| -> BTreeSet<String> {
        let series = page.lines().filter(|line| !line.starts_with('#'));
        let series = series.filter_map(|line| line.split(['{', ' ']).next());
        series
            .map(|name| {
                ["_bucket", "_sum", "_count"].iter().fold(name, |name, end| name.trim_end_matches(end)).to_owned()
            })
            .collect()
    };
    let told: BTreeSet<String> = pages.iter().flat_map(metrics).collect();
    // The tests of routes and of backups compare those pages with a node that has them.
    let known = &told | &names(&(file("docs/reference/routes.md") + &file("docs/reference/backups.md")));
    for page in ["packaging/monitoring/regrow.rules.yml", "packaging/monitoring/regrow-dashboard.json"] {
        let unknown: Vec<String> = names(&file(page)).difference(&known).cloned().collect();
        assert!(unknown.is_empty(), "{page} uses {unknown:?}, which no agent tells");
    }
    assert_eq!(names(&file("docs/reference/metrics.md")), told, "the reference lists what agents tell");
}

/// Every query of the dashboard is one that Prometheus understands.
fn ask_dashboard(prometheus: &Prometheus) {
    let dashboard = dashboard();
    let panels = dashboard["panels"].as_array().expect("panels");
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().into_iter().flatten());
    for query in targets.filter_map(|target| target["expr"].as_str()) {
        let query = query.replace("$job", "regrow").replace("$__rate_interval", "5s");
        assert!(prometheus.query(&query).is_some(), "Prometheus refuses {query}");
    }
}

/// An instance fails again and again, backups cannot be written, and then the agent with the store is away: the alerts fire,
/// say what to type, and resolve.
#[test]
fn alerts_fire_and_resolve() {
    needs!("curl", "prometheus");
    let mut pair = Pair::start();
    let prometheus = Prometheus::start(&mut pair);
    compare_names(&pair);
    ask_dashboard(&prometheus);
    let has_leader = || (prometheus.query("sum(regrow_leader)")?.first()?["value"][1] == "1").then_some(());
    until("Prometheus has seen both agents, and one of them leads", has_leader);
    // Both agents write the template's file here, and may disturb each other once.
    until("no alert fires", || prometheus.firing().is_empty().then_some(()));

    let backups = pair.other.path("backups");
    until("a file is in the place of the backups", || {
        // An agent may have made the folder again in between.
        let _ = std::fs::remove_dir_all(&backups);
        std::fs::write(&backups, "in the way").ok()
    });
    pair.other.write("broken", "");
    let (_, pid, _) = pair.other.pids("web").remove(0);
    signal(u32::try_from(pid).expect("a pid"), "KILL");
    for alert in ["RegrowGroupDown", "RegrowInstancesKeepFailing"] {
        let summary = prometheus.until(alert, true);
        assert!(summary.ends_with("Type: regrow explain group/web"), "{summary}");
    }
    std::fs::remove_file(pair.other.path("broken")).expect("it was there");
    prometheus.until("RegrowGroupDown", false);
    let summary = prometheus.until("RegrowBackupTooOld", true);
    assert!(summary.ends_with("Type: regrow store status"), "{summary}");
    std::fs::remove_file(&backups).expect("it was there");
    prometheus.until("RegrowBackupTooOld", false);

    pair.store.kill_agent();
    let summary = prometheus.until("RegrowStoreUnreachable", true);
    assert!(summary.contains(&address(&pair.other)) && summary.ends_with("type: regrow status"), "{summary}");
    prometheus.until("RegrowAgentDown", true);
    pair.start_store();
    for alert in ["RegrowStoreUnreachable", "RegrowAgentDown", "RegrowInstancesKeepFailing"] {
        prometheus.until(alert, false);
    }
}
