//! Python's packages, each through every public call that is not Auth; the scripts in `tests/python` say themselves which
//! call they miss. At full size a real etcd goes through them too, which shows that they ask for what etcd does.

use crate::support::needs::{PYTHON, PYTHON_LEGACY};
use crate::support::{
    etcd3::{Agent, Etcd},
    python::{self, CURRENT, LEGACY},
};
use regrow_testing::{full, needs};

fn run(environment: &str, script: &str, endpoint: &str, more: &[&str]) {
    let mut command = python::script(environment, script);
    let (host, port) = endpoint.rsplit_once(':').expect("an address");
    command.args([host, port]).args(more);
    let output = command.output().expect("python runs");
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && out.ends_with("done\n"), "{script} {more:?}: {out}{err}");
}

/// The package `etcd3`.
#[test]
fn etcd3() {
    needs!(PYTHON_LEGACY, "etcd", "etcdctl");
    let agent = Agent::start();
    run(LEGACY, "etcd3_client.py", &agent.endpoint, &["regrow"]);
    if full() {
        let etcd = Etcd::start();
        run(LEGACY, "etcd3_client.py", &etcd.endpoint, &["etcd"]);
    }
}

/// The package `python-etcd`.
#[test]
fn python_etcd() {
    needs!(PYTHON_LEGACY, "etcdctl");
    let agent = Agent::start();
    run(LEGACY, "etcd2_client.py", &agent.endpoint, &[]);
}

/// A client that knows nothing of etcd learns its interface from the server, and uses it.
#[test]
fn grpc_by_reflection() {
    needs!(PYTHON, "etcdctl");
    let agent = Agent::start();
    run(CURRENT, "reflection.py", &agent.endpoint, &[]);
}
