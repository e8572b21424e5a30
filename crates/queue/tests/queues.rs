//! Every queue passes the one suite: on the embedded store, on a real etcd, on a real Redis.

use regrow_control::job::policy::End;
use regrow_model::run::{Line, Run};
use regrow_model::{RunId, Time};
use regrow_queue::suite::{self, ManualClock};
use regrow_queue::worker::{Call, Settings, work};
use regrow_queue::{BoxFuture, Output, Queue, RedisQueue, Runner, Stop, StoreQueue, Submission};
use regrow_store::{Engine, Options, Remote, Store};
use regrow_testing::{Process, needs};
use serde_json::json;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a server may take to come up. Far beyond what it takes.
const LONG: Duration = Duration::from_secs(60);

/// Addresses that were free a moment ago.
fn addresses<const N: usize>() -> [String; N] {
    let held: [TcpListener; N] = std::array::from_fn(|_| TcpListener::bind("127.0.0.1:0").expect("a port"));
    held.each_ref().map(|port| port.local_addr().expect("an address").to_string())
}

/// Starts a server on addresses of its own, again when another took one of them.
fn start<const N: usize>(program: &str, arguments: impl Fn(&[String; N]) -> Vec<String>) -> (Process, String) {
    for _ in 0..5 {
        let addresses = addresses::<N>();
        let mut command = Command::new(program);
        command.args(arguments(&addresses)).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command.spawn().expect("the server runs");
        let mut server = Process(child);
        let end = Instant::now() + LONG;
        while Instant::now() < end && server.0.try_wait().expect("a child").is_none() {
            if TcpStream::connect(&addresses[0]).is_ok() {
                return (server, addresses[0].clone());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    panic!("{program} does not start");
}

fn redis(folder: &Path) -> (Process, String) {
    start::<1>("redis-server", |[address]| {
        let port = address.rsplit(':').next().expect("a port");
        let folder = folder.to_str().expect("UTF-8");
        let words = ["--port", port, "--bind", "127.0.0.1", "--dir", folder, "--save", "", "--appendonly", "yes"];
        words.iter().chain(&["--appendfsync", "always"]).map(ToString::to_string).collect()
    })
}

async fn on_store(store: Arc<dyn Store>) {
    let clock = ManualClock::default();
    let queue = StoreQueue::open(store, clock.clock()).await.expect("opened");
    suite::run(Arc::new(queue), clock).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queue_on_the_embedded_store_passes() {
    let folder = tempfile::tempdir().expect("a folder");
    on_store(Arc::new(Engine::open(folder.path(), Options::default()).expect("opens"))).await;
}

/// Shows that ended runs with large logs do not fill the store: the oldest go before their time, also where nobody has
/// counted their logs.
#[tokio::test]
async fn the_history_is_bounded() {
    let folder = tempfile::tempdir().expect("a folder");
    let store: Arc<dyn Store> = Arc::new(Engine::open(folder.path(), Options::default()).expect("opens"));
    let clock = ManualClock::default();
    let queue = StoreQueue::open(store, clock.clock()).await.expect("opened");
    let now = clock.clock()();
    let ended = |age: u64, log_bytes: Option<u64>| {
        let run = json!({
            "id": RunId::new(Time(now.0 - age), 0), "state": "succeeded", "due": now, "submitted": now, "ended": now, "attempt": 1,
            "log_bytes": log_bytes,
            "order": {
                "job": "x", "by": "test", "task": {"steps": []}, "root": "/", "priority": 5, "timeout": "1h", "grace": "1s",
                "retention": "1h", "retry": {}, "on_loss": "fail", "output_mib": 4, "memory_mib": 64,
            },
        });
        Submission { run: serde_json::from_value(run).expect("a run"), key: None }
    };
    let third = regrow_queue::limits::HISTORY_BYTES_MAX / 3;
    let sizes = [Some(20_000), Some(third), Some(third), None, Some(third - 10_000)];
    let runs = sizes.iter().zip((0..5).rev()).map(|(size, age)| ended(age, *size));
    let ids = queue.submit(runs.collect()).await.expect("accepted");
    queue.sweep().await.expect("swept");
    let listed = queue.list(true, 10).await.expect("listed");
    assert_eq!(listed.iter().map(|run| &run.id).collect::<Vec<_>>(), ids[1..].iter().rev().collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queue_on_etcd_passes() {
    needs!("etcd");
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().to_str().expect("UTF-8").to_owned();
    let (_server, address) = start::<2>("etcd", |[client, peer]| {
        let (client, peer) = (format!("http://{client}"), format!("http://{peer}"));
        let words = ["--name", "m", "--log-level", "error", "--data-dir", &data, "--listen-client-urls", &client];
        let more = ["--advertise-client-urls", &client, "--listen-peer-urls", &peer];
        let last = ["--initial-advertise-peer-urls", &peer, "--initial-cluster", &format!("m={peer}")];
        words.iter().chain(&more).chain(&last).map(ToString::to_string).collect()
    });
    let remote = Remote::new([format!("http://{address}")]).expect("an endpoint");
    let end = Instant::now() + LONG;
    while remote.status().await.is_err() {
        assert!(Instant::now() < end, "etcd does not answer");
    }
    on_store(Arc::new(remote)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queue_on_redis_passes() {
    needs!("redis-server");
    let folder = tempfile::tempdir().expect("a folder");
    let (_server, address) = redis(folder.path());
    let clock = ManualClock::default();
    let queue = RedisQueue::new(&format!("redis://{address}"), clock.clock()).expect("a place");
    suite::run(Arc::new(queue), clock).await;
}

struct NoRuns;

impl Runner for NoRuns {
    fn run(&self, _: Arc<Run>, _: Vec<Line>, _: Output, _: Stop) -> BoxFuture<'_, End> {
        unreachable!("the queue is empty")
    }
}

/// Shows that a worker ends although one of its requests has the connection when it is told to.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_ends_while_redis_is_slow() {
    needs!("redis-server", "redis-cli");
    let folder = tempfile::tempdir().expect("a folder");
    let (_server, address) = redis(folder.path());
    let ask = |words: &[&str]| {
        let output = Command::new("redis-cli").args(["-u", &format!("redis://{address}")]).args(words).output();
        String::from_utf8(output.expect("redis-cli runs").stdout).expect("UTF-8")
    };
    for order in [Call::Drain, Call::Stop] {
        let clock = ManualClock::default().clock();
        let queue = Arc::new(RedisQueue::new(&format!("redis://{address}"), clock.clone()).expect("a place"));
        let settings = Settings { node: "n1".parse().expect("a name"), labels: Vec::new(), room: 1, drain: LONG };
        let (call, called) = tokio::sync::watch::channel(Call::Work);
        let working = tokio::spawn(work(queue, Arc::new(NoRuns), settings, clock, called));
        let until = |words: &[&str], holds: fn(&str) -> bool| {
            let start = Instant::now();
            while !holds(&ask(words)) {
                assert!(start.elapsed() < LONG, "{}", ask(words));
                std::thread::sleep(Duration::from_millis(10));
            }
        };
        until(&["CLIENT", "LIST"], |clients| clients.contains("cmd=xread"));
        ask(&["CLIENT", "PAUSE", "60000", "WRITE"]);
        until(&["CLIENT", "LIST"], |clients| clients.lines().any(|it| it.contains("flags=b") && !it.contains("xread")));
        call.send_replace(order);
        ask(&["CLIENT", "UNPAUSE"]);
        tokio::time::timeout(LONG / 3, working).await.expect("it ends").expect("without a panic");
    }
}
