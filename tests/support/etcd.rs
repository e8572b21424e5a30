//! Real etcd members (`etcd-server` on Debian), and a client for tests that look into a store.

use super::until;
use regrow_store::{KeyValue, RangeRequest, Remote, Store};
use regrow_testing::EtcdCluster;
use std::process::Command;
use tokio::runtime::Runtime;

/// A cluster of etcd members, and a client of it.
pub struct Etcd {
    pub members: EtcdCluster,
    runtime: Runtime,
}

impl Etcd {
    pub fn start(size: usize) -> Etcd {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        Etcd { members: EtcdCluster::start(size), runtime: runtime.expect("a runtime") }
    }

    /// All endpoints, as `--store` takes them.
    pub fn urls(&self) -> String {
        self.members.urls.join(",")
    }

    /// Does something with the store.
    pub fn with<T, F: Future<Output = T>>(&self, what: impl FnOnce(Remote) -> F) -> T {
        self.runtime.block_on(async { what(Remote::new(&self.members.urls).expect("endpoints")).await })
    }

    /// The keys under a prefix.
    pub fn keys(&self, prefix: &'static str) -> Vec<KeyValue> {
        self.with(|store| async move { store.range(RangeRequest::prefix(prefix)).await.expect("etcd answers").kvs })
    }

    /// The member that leads.
    pub fn leader(&self) -> usize {
        let led = |url: &String| {
            let output = Command::new("etcdctl")
                .env("ETCDCTL_API", "3")
                .args(["--endpoints", url, "endpoint", "status", "-w", "json"])
                .output()
                .expect("etcdctl runs");
            let status: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let status = &status[0]["Status"];
            !status["leader"].is_null() && status["leader"] == status["header"]["member_id"]
        };
        until("there is a leader of etcd", || self.members.urls.iter().position(led))
    }
}
