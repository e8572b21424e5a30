//! Servers that are newer than Debian's: clusters of Valkey 9 with several databases, and hashes whose fields expire.

use crate::world::{REDIS, Server, open, regrow, regrow_ok, send};
use anyhow::{Context, Result, ensure};
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Dialer;
use regrow_redis_client::resp::{Command, Value};
use regrow_testing::needs;

const HOST: &str = "127.0.0.1";
/// Databases of a cluster in which keys lie.
const DATABASES: [u32; 3] = [0, 3, 15];
const KEYS: usize = 300;

/// How many keys each database of a node has; each has the name of its database as its value.
async fn keys(node: &Address) -> Result<Vec<usize>> {
    let mut link = Dialer::default().connect(node).await?;
    let mut counts = Vec::new();
    for db in DATABASES {
        link.ok(&Command::new("SELECT").number(db)).await?;
        let found = link.call(&Command::new("KEYS").arg("*")).await?;
        let found: Vec<&str> = found.array().context("keys")?.iter().filter_map(Value::text).collect();
        let reads: Vec<Command> = found.iter().map(|key| Command::new("GET").arg(*key)).collect();
        for value in link.pipeline(&reads).await? {
            ensure!(value.text() == Some(&db.to_string()), "database {db} has {value:?}");
        }
        counts.push(found.len());
    }
    Ok(counts)
}

/// Slots take the keys of all databases along.
#[tokio::test]
async fn every_database_moves() -> Result<()> {
    needs!(REDIS, Installed("valkey-9"));
    let program = regrow_testing::installed("valkey-9").join("bin/valkey-server");
    let settings = ["--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--cluster-databases", "16"];
    let nodes: Vec<Server> = (0..3).map(|_| Server::start_as(&program, HOST, &settings)).collect::<Result<_>>()?;
    let [one, two, three] = [0, 1, 2].map(|index: usize| nodes[index].address.to_string());
    regrow_ok(&["create", "--yes", &one, &two, &three])?;
    for node in &nodes {
        let mut link = open(node).await?;
        for db in DATABASES {
            link.ok(&Command::new("SELECT").number(db)).await?;
            let all: Vec<Command> =
                (0..KEYS).map(|index| Command::new("SET").arg(format!("key:{index}")).number(db)).collect();
            // Those of other nodes' slots are refused.
            link.pipeline(&all).await?;
        }
    }
    let before = [keys(&nodes[0].address).await?, keys(&nodes[1].address).await?, keys(&nodes[2].address).await?];
    let sum = |index: usize| before.iter().map(|node| node[index]).sum::<usize>();
    ensure!([sum(0), sum(1), sum(2)] == [KEYS; 3] && before[0].iter().all(|count| *count > 50), "{before:?}");

    regrow_ok(&["reshard", &one, "--to", &two, "--slots", "600", "--yes"])?;
    let [first, second, third] =
        [keys(&nodes[0].address).await?, keys(&nodes[1].address).await?, keys(&nodes[2].address).await?];
    let grown = second.iter().zip(&before[1]).all(|(now, then)| *now > then + 10);
    let after: Vec<usize> = (0..3).map(|index| first[index] + second[index] + third[index]).collect();
    ensure!(grown && after == [KEYS; 3], "{before:?}, then {first:?} {second:?} {third:?}");
    regrow_ok(&["check", &two])?;
    Ok(())
}

/// Fields of hashes expire at the target when they do at the source, from Redis 8 and Valkey 9, and from their backups.
#[tokio::test]
async fn fields_that_expire() -> Result<()> {
    needs!(REDIS, Installed("valkey-9"), Installed("redis-8"));
    const WHEN: i64 = 4_102_444_800_789;
    for name in ["valkey-9/bin/valkey-server", "redis-8/bin/redis-server"] {
        let program = regrow_testing::installed(name);
        let settings = ["--repl-diskless-sync-delay", "0"];
        let start = || Server::start_as(&program, HOST, &settings);
        let (source, migrated, restored) = (start()?, start()?, start()?);
        let fields = Command::new("HSET").arg("hash").args(["stays", "1", "goes", "2"]);
        let expiry = Command::new("HPEXPIREAT").arg("hash").number(WHEN).args(["FIELDS", "1", "goes"]);
        let mut link = open(&source).await?;
        send(&mut link, &[fields, expiry, Command::new("SET").args(["text", "v"])]).await?;

        let folder = tempfile::tempdir()?;
        let path = |name: &str| folder.path().join(name).display().to_string();
        let url = |server: &Server| format!("redis://{}", server.address);
        let (from, to) = (url(&source), url(&migrated));
        regrow_ok(&["migrate", "--from", &from, "--to", &to, "--once", "--yes", "--state", &path("state")])?;
        regrow_ok(&["backup", &source.address.to_string(), "--to", &path("backup")])?;
        regrow_ok(&["restore", &path("backup"), "--to", &url(&restored), "--yes"])?;
        for target in [&migrated, &restored] {
            let mut link = open(target).await?;
            let times = Command::new("HPEXPIRETIME").arg("hash").args(["FIELDS", "2", "stays", "goes"]);
            ensure!(link.call(&times).await?.array() == Some(&[Value::Int(-1), Value::Int(WHEN)]), "{name}");
            let values = link.call(&Command::new("HMGET").args(["hash", "stays", "goes"])).await?;
            let values: Vec<&str> = values.array().context("values")?.iter().filter_map(Value::text).collect();
            ensure!(values == ["1", "2"], "{name}: {values:?}");
        }
    }
    Ok(())
}

/// Values of modules: a migration by replication is refused before it begins, one by scan carries them. A backup says that they cannot
/// be restored, and a restore leaves them out only when it is told to; also those that are too long to be kept whole.
#[tokio::test]
async fn vector_sets() -> Result<()> {
    needs!(REDIS, Installed("redis-8"));
    let program = regrow_testing::installed("redis-8").join("bin/redis-server");
    let settings = ["--repl-diskless-sync-delay", "0", "--notify-keyspace-events", "AE"];
    let start = || Server::start_as(&program, HOST, &settings);
    let (source, migrated, restored) = (start()?, start()?, start()?);
    let vector = |key: &str, name: String| Command::new("VADD").arg(key).args(["VALUES", "2", "1.0", "2.0"]).arg(name);
    let mut all = vec![Command::new("SET").args(["text", "v"]), vector("few", "e".to_owned())];
    all.extend((0..5).map(|index| vector("long", format!("{index}{}", "n".repeat(300_000)))));
    send(&mut open(&source).await?, &all).await?;

    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name).display().to_string();
    let (from, to) = (format!("redis://{}", source.address), format!("redis://{}", migrated.address));
    let sides = ["migrate", "--from", &from, "--to", &to];
    let plan = regrow(&[&sides[..], &["--state", &path("none"), "--dry-run"]].concat())?;
    ensure!(plan.code == 3 && plan.out.contains("is a vector set") && plan.out.contains("--by scan"), "{plan:?}");
    regrow_ok(&[&sides[..], &["--state", &path("scan"), "--by", "scan", "--once", "--yes"]].concat())?;
    ensure!(open(&migrated).await?.int(&Command::new("VCARD").arg("long")).await? == 5);

    let entry = source.address.to_string();
    let said = regrow_ok(&["backup", &entry, "--to", &path("backup")])?;
    ensure!(said.out.contains("2 of them, such as \"") && said.out.contains("cannot restore them"), "{said:?}");
    let manifest: serde_json::Value = serde_json::from_slice(&std::fs::read(path("backup/manifest.json"))?)?;
    ensure!(manifest["shards"][0]["found"]["module_keys"] == 2, "{manifest}");
    let to = restored.address.to_string();
    let restore = ["restore", &path("backup"), "--to", &to, "--yes"];
    let refused = regrow(&restore)?;
    ensure!(refused.code == 3 && refused.err.contains("--without-modules"), "{refused:?}");
    ensure!(open(&restored).await?.int(&Command::new("DBSIZE")).await? == 0);
    let done = regrow_ok(&[&restore[..], &["--without-modules", "--json"]].concat())?.json();
    ensure!(done["restored"]["keys"] == 1 && done["restored"]["modules"] == 2, "{done}");
    Ok(())
}
