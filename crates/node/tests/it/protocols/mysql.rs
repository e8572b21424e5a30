//! The `mysql` and `galera` checks against MariaDB and MySQL.

use super::server::{PASSWORD, Server, run};
use crate::bench::until;
use regrow_testing::needs;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::net::TcpStream;

const DATA: &str = "--no-defaults --datadir=$FOLDER/data --tmpdir=$FOLDER --skip-name-resolve";
const SMALL: &str = "--innodb-log-file-size=4M --innodb-buffer-pool-size=16M";
const LISTEN: &str = "--user=root --bind-address=127.0.0.1 --port=$PORT --socket=$FOLDER/socket";

/// Shows which logins pass, and that none leaves an interrupted handshake, which counts for `max_connect_errors`.
#[tokio::test]
async fn logins() {
    needs!("mariadbd");
    let server = mariadb("").await;
    sql(&server, "INSTALL SONAME 'auth_ed25519'; CREATE USER signer IDENTIFIED VIA ed25519 USING PASSWORD('x')");
    let interrupted =
        || sql(&server, "SHOW STATUS WHERE Variable_name IN ('Aborted_connects_preauth', 'Aborted_clients')");
    let before = interrupted();
    server.passes(json!({"mysql": {}}), "accepts connections").await;
    server.passes(login("monitor", "right"), "accepts the login").await;
    server.fails(login("monitor", "wrong"), "Access denied for user 'monitor'").await;
    server.fails(login("monitor", "missing"), "cannot read the password").await;
    server.fails(login("signer", "right"), "unsupported plugin client_ed25519").await;
    server.fails(json!({"mysql": {"encrypt": true}}), "does not offer TLS").await;
    server.fails(json!({"galera": {"user": "root"}}), "Galera is not enabled").await;
    assert_eq!(interrupted(), before);

    drop(TcpStream::connect(("127.0.0.1", server.port)).unwrap());
    until(|| (interrupted() != before).then_some(()), || "a bare connection to be counted".to_owned()).await;
}

/// Shows the states of a cluster of one node.
#[tokio::test]
async fn galera() {
    needs!(Package("galera-4"), "mariadbd");
    let server = mariadb(&format!(
        "--wsrep-on --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-cluster-address=gcomm:// --binlog-format=row
         --wsrep-node-address=127.0.0.1 --wsrep-provider-options=gcache.size=4M;gmcast.listen_addr=tcp://127.0.0.1:{}
         --ssl-cert=$FOLDER/server.crt --ssl-key=$FOLDER/server.key",
        regrow_testing::free_ports(1)[0]
    ))
    .await;
    let encrypted = json!({"galera": {"user": "monitor", "password": {"file": "right"}, "encrypt": true}});
    assert!(server.until(encrypted, "Synced in a cluster of 1").await);
    server.passes(json!({"galera": {"user": "root", "min_size": 1}}), "Synced").await;
    server.fails(json!({"galera": {"user": "root", "min_size": 2}}), "size is 1; `min_size` is 2").await;
    sql(&server, "SET GLOBAL wsrep_desync = ON");
    assert!(!server.until(json!({"galera": {"user": "root"}}), "Donor/Desynced, not Synced").await);
    server.passes(json!({"galera": {"user": "root", "donor": true}}), "Donor/Desynced").await;
}

/// Shows `caching_sha2_password` before and after the server has cached the password, with and without TLS.
#[tokio::test]
async fn caching_sha2() {
    needs!(Installed("mysql"), "mariadbd");
    let mysqld = regrow_testing::installed("mysql").join("bin/mysqld").display().to_string();
    let mut server = Server::new(Signal::KILL);
    server.write("init.sql", &format!("CREATE USER monitor IDENTIFIED BY '{PASSWORD}';"));
    run(&mut server.command(&format!("{mysqld} {DATA} --initialize-insecure --init-file=$FOLDER/init.sql")));
    server.start(server.command(&format!("{mysqld} {DATA} {LISTEN} --mysqlx=off")));
    assert!(server.until(json!({"mysql": {}}), "accepts connections").await);
    for _ in 0..2 {
        server.fails(login("monitor", "wrong"), "Access denied").await;
        server.passes(login("monitor", "right"), "accepts the login").await;
    }

    server.start(server.command(&format!("{mysqld} {DATA} {LISTEN} --mysqlx=off --tls-version=")));
    assert!(!server.until(login("monitor", "right"), "needs TLS").await);
    run(&mut server.command(&format!("mariadb --no-defaults -S socket -u monitor -p{PASSWORD} -e DO(1)")));
    server.passes(login("monitor", "right"), "accepts the login").await;
}

async fn mariadb(options: &str) -> Server {
    let mut server = Server::new(Signal::KILL);
    let install = format!("mariadb-install-db {DATA} {SMALL} --auth-root-authentication-method=normal --skip-test-db");
    run(&mut server.command(&install));
    server.start(server.command(&format!("mariadbd {DATA} {SMALL} {LISTEN} {options}")));
    assert!(server.until(json!({"mysql": {}}), "accepts connections").await);
    sql(&server, &format!("SET wsrep_on = OFF; CREATE USER monitor IDENTIFIED BY '{PASSWORD}'"));
    server
}

fn sql(server: &Server, statements: &str) -> String {
    run(server.command("mariadb --no-defaults --default-character-set=utf8mb4 -S socket -u root -e").arg(statements))
}

fn login(user: &str, file: &str) -> Value {
    json!({"mysql": {"user": user, "password": {"file": file}}})
}
