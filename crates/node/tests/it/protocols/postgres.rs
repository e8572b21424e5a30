//! The `postgres` check against PostgreSQL.

use super::server::{PASSWORD, Server, run};
use regrow_testing::needs;
use rustix::process::{Signal, geteuid};
use serde_json::json;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65534;
const POSTGRES: &str = "postgres -D data -h 127.0.0.1 -p $PORT -k $FOLDER -c fsync=off -c ssl=on
    -c ssl_cert_file=../server.crt -c ssl_key_file=../server.key";
const RULES: &str = "host all postgres all trust
host all scram all scram-sha-256
host all md5 all md5
host all clear all password
";

/// Shows each way to log in, and each state from primary to a standby that accepts no connections.
#[tokio::test]
async fn logins_and_roles() {
    needs!(Package("postgresql"), "psql");
    let mut server = primary().await;
    let login = |user: &str, file: &str| json!({"postgres": {"user": user, "password": {"file": file}}});
    for user in ["scram", "md5"] {
        server.passes(json!({"postgres": {"user": user}}), "accepts connections").await;
        server.passes(login(user, "right"), "is a primary").await;
        server.fails(login(user, "wrong"), "password authentication failed").await;
    }
    server.fails(login("clear", "right"), "in clear text").await;
    for user in ["scram", "clear"] {
        let encrypted = json!({"postgres": {"user": user, "password": {"file": "right"}, "encrypt": true}});
        server.passes(encrypted, "is a primary").await;
    }
    server.passes(json!({"postgres": {"user": "unknown"}}), "accepts connections").await;
    server.fails(json!({"postgres": {"user": "scram", "role": "primary"}}), "needs a password").await;
    server.fails(json!({"postgres": {"database": "missing", "role": "primary"}}), "does not exist").await;
    server.fails(json!({"postgres": {"role": "replica"}}), "is a primary, not a replica").await;

    run(&mut as_owner(&server, "touch data/standby.signal"));
    server.start(as_owner(&server, POSTGRES));
    assert!(server.until(json!({"postgres": {"role": "replica"}}), "is a replica").await);
    server.start(as_owner(&server, &format!("{POSTGRES} -c hot_standby=off")));
    assert!(!server.until(json!({"postgres": {}}), "the database system is").await);
}

async fn primary() -> Server {
    let mut server = Server::new(Signal::INT);
    if geteuid().is_root() {
        run(&mut server.command(&format!("chown -R {NOBODY} $FOLDER")));
    }
    run(&mut server.command("chmod 600 server.key"));
    run(&mut as_owner(&server, "initdb -D data -U postgres -E UTF8 --no-locale --no-sync"));
    server.write("data/pg_hba.conf", RULES);
    server.start(as_owner(&server, POSTGRES));
    assert!(server.until(json!({"postgres": {}}), "accepts connections").await);
    run(as_owner(&server, "psql -X -h 127.0.0.1 -p $PORT -U postgres -c").arg(format!(
        "CREATE USER scram PASSWORD '{PASSWORD}'; CREATE USER clear PASSWORD '{PASSWORD}';
         SET password_encryption = md5; CREATE USER md5 PASSWORD '{PASSWORD}'"
    )));
    server
}

fn as_owner(server: &Server, line: &str) -> Command {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let folders = versions.map(|version| version.path().join("bin")).chain(["/usr/bin".into()]);
    let mut command = server.command(line);
    command.env("PATH", std::env::join_paths(folders).unwrap());
    if geteuid().is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}
