//! The remote store passes the suite on real etcd.

use regrow_testing::EtcdCluster;
use std::{sync::Arc, time::Duration};

use regrow_store::{
    BoxFuture, EventKind, LeaseGrantRequest, LeaseId, PutRequest, RangeRequest, Remote, Store, Watch, WatchItem,
    WatchRequest,
    suite::{self, Harness},
};
use regrow_testing::needs;

fn remote(urls: &[String]) -> Remote {
    Remote::new(urls).expect("endpoints")
}

struct Cluster(EtcdCluster);

impl Harness for Cluster {
    fn open(&self) -> Arc<dyn Store> {
        Arc::new(remote(&self.0.urls))
    }

    /// A real etcd has real time. It ends leases up to half a second late, which the suite waits out by itself.
    fn pass(&self, time: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(time))
    }
}

/// One member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_passes() {
    needs!("etcd");
    let cluster = Cluster(EtcdCluster::start(1));
    suite::run(&cluster).await;
}

/// Three members. After a third of the cases the one that is asked first is killed; the rest passes without it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_passes_with_one_member_of_three_killed() {
    needs!("etcd");
    let mut cluster = Cluster(EtcdCluster::start(3));
    let cases = suite::cases();
    for (n, case) in cases.iter().enumerate() {
        if n == cases.len() / 3 {
            cluster.0.kill(0);
            // If it led, what is written before the others have elected may be lost on its way: a linearizable read
            // is answered when they have.
            remote(&cluster.0.urls).status().await.expect("the other two go on");
        }
        case.run(&cluster).await;
    }
}

async fn events(watch: &mut Watch, from: i64, count: usize) -> Vec<i64> {
    let mut revisions: Vec<i64> = Vec::new();
    while revisions.len() < count {
        if let WatchItem::Events { events, .. } = watch.next().await.expect("goes on").expect("no error") {
            assert!(events.iter().all(|event| event.kind == EventKind::Put));
            revisions.extend(events.iter().map(|event| event.kv.mod_revision.0 - from));
        }
    }
    revisions
}

/// A watch on a member that is killed goes on at another one: every event comes once and in order, those from while it
/// was without a server too. A write that fails is one whose fate is not known, which a read then tells.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_outlives_its_member() {
    needs!("etcd");
    const PUTS: usize = 300;
    let mut cluster = Cluster(EtcdCluster::start(3));
    let watcher = remote(&cluster.0.urls);
    let writer = remote(&cluster.0.urls[1..]);
    let mut watch = watcher.watch(WatchRequest::key("k")).await.expect("watches");
    let start = watch.revision().0;
    let mut seen = Vec::new();
    for put in 0..PUTS {
        if put == PUTS / 3 {
            seen.extend(events(&mut watch, start, 10).await);
            cluster.0.kill(0);
        }
        // Puts one revision each: whether one that failed was done is seen by the key's version.
        loop {
            let done = match writer.put(PutRequest::new("k", put.to_string())).await {
                Ok(_) => true,
                Err(error) => {
                    assert!(error.is_retryable(), "{error}");
                    let found = writer.range(RangeRequest::key("k")).await.expect("a majority is there").kvs;
                    found.first().is_some_and(|kv| kv.value == put.to_string())
                }
            };
            if done {
                break;
            }
        }
    }
    let last = writer.range(RangeRequest::key("k")).await.expect("a majority is there");
    let total = usize::try_from(last.revision.0 - start).expect("forward");
    assert!(total >= PUTS);
    let rest = total - seen.len();
    seen.extend(events(&mut watch, start, rest).await);
    assert!(seen.iter().copied().eq(1..=total as i64), "{seen:?}");
}

/// A watch leaves an endpoint that has fallen silent as soon as a keep-alive has, and does not wait for its connection's ping.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_leaves_a_silent_member() {
    needs!("etcd");
    let cluster = EtcdCluster::start(1);
    let relay = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let store = remote(&[format!("http://{}", relay.local_addr().expect("an address")), cluster.urls[0].clone()]);
    let mut etcd =
        tokio::net::TcpStream::connect(cluster.urls[0].trim_start_matches("http://")).await.expect("it listens");
    let mut relaying = std::pin::pin!(async {
        let (mut client, _) = relay.accept().await?;
        tokio::io::copy_bidirectional(&mut client, &mut etcd).await
    });
    let prepared = async {
        let lease = store.lease_grant(LeaseGrantRequest { ttl: 600, id: LeaseId(0) }).await.expect("a lease");
        (lease.id, store.watch(WatchRequest::key("k")).await.expect("watches"))
    };
    // Afterwards the relay keeps its connections, and passes nothing on.
    let (lease, mut watch) = tokio::select! {
        prepared = prepared => prepared,
        ended = &mut relaying => panic!("the relay has ended: {ended:?}"),
    };
    store.lease_keep_alive(lease).await.expect("the other endpoint answers");
    let revision = store.put(PutRequest::new("k", "v")).await.expect("puts").revision.0;
    let before_the_ping_fails = Duration::from_secs(10);
    assert_eq!(tokio::time::timeout(before_the_ping_fails, events(&mut watch, 0, 1)).await, Ok(vec![revision]));
}
