//! The whole life of a cluster of real servers on three hosts. After every step our check and that of `redis-cli` must
//! both find it whole, and every key must still be there.

use crate::world::client::Client;
use crate::world::{Patience, REDIS, Server, form_cluster, regrow, regrow_ok, whole};
use anyhow::{Context, Result};
use regrow_redis::slot::Slot;
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Dialer;
use regrow_redis_client::resp::{Command, Value};
use regrow_testing::needs;
use std::assert_matches;
use tokio::sync::watch;

const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
const KEYS: usize = 2000;

fn six() -> Result<Vec<Server>> {
    HOSTS.iter().chain(&HOSTS).map(|host| Server::node(host)).collect()
}

fn create(servers: &[Server]) -> Result<()> {
    form_cluster(servers, 1)?;
    whole(&servers[0].address)
}

async fn fill(seed: &Address) -> Result<()> {
    let mut client = Client::new(seed);
    for index in 0..KEYS {
        let key = format!("key:{index}");
        client.call(&key, Command::new("SET").arg(&key).arg(format!("value {index}"))).await?;
    }
    Ok(())
}

async fn all_there(seed: &Address) -> Result<()> {
    let mut client = Client::new(seed);
    for index in 0..KEYS {
        let key = format!("key:{index}");
        let value = client.call(&key, Command::new("GET").arg(&key)).await?;
        anyhow::ensure!(value.text() == Some(&format!("value {index}")), "{key} is {value:?}");
    }
    Ok(())
}

/// The JSON of `status`.
fn status(seed: &Address) -> Result<serde_json::Value> {
    Ok(regrow_ok(&["status", "--json", &seed.to_string()])?.json())
}

fn text(value: &serde_json::Value) -> Result<String> {
    Ok(value.as_str().context("a text")?.to_owned())
}

/// Nothing is done without a yes, and the plan is shown; then six servers become three masters with a replica each on
/// another host.
#[test]
fn create_keeps_replicas_off_their_masters_host() -> Result<()> {
    needs!(REDIS);
    let servers = six()?;
    let addresses: Vec<String> = servers.iter().map(|server| server.address.to_string()).collect();
    let with = |words: &[&str]| {
        let mut all: Vec<&str> = words.to_vec();
        all.extend(addresses.iter().map(String::as_str));
        regrow(&all)
    };
    let dry = with(&["create", "--replicas", "1", "--dry-run"])?;
    assert_eq!(dry.code, 0, "{dry:?}");
    assert!(dry.out.starts_with("MASTER"), "{dry:?}");
    let unasked = with(&["create", "--replicas", "1"])?;
    assert_eq!(unasked.code, 3, "{unasked:?}");
    assert!(
        unasked.err.contains("Create this cluster? (yes/no)") && unasked.err.contains("nothing was changed"),
        "{unasked:?}"
    );
    assert_eq!(
        servers[0]
            .cli(&["cluster", "info"])?
            .lines()
            .find(|line| line.starts_with("cluster_known_nodes"))
            .map(str::trim),
        Some("cluster_known_nodes:1")
    );
    let few = with(&["create", "--replicas", "2", "--yes"])?;
    assert_eq!(few.code, 2, "{few:?}");

    let made = with(&["create", "--replicas", "1", "--yes", "--json"])?;
    assert_eq!(made.code, 0, "{made:?}");
    assert_eq!(made.json()["created"], true);
    whole(&servers[5].address)?;

    let status = status(&servers[0].address)?;
    let masters = status["masters"].as_array().context("masters")?;
    assert_eq!(masters.len(), 3);
    for master in masters {
        let host = |node: &serde_json::Value| {
            text(&node["address"]).map(|address| address.split(':').next().map(str::to_owned))
        };
        let replicas = master["replicas"].as_array().context("replicas")?;
        assert_eq!(replicas.len(), 1);
        assert_ne!(host(master)?, host(&replicas[0])?);
        assert_eq!(replicas[0]["linked"], true);
    }

    let again = with(&["create", "--replicas", "1", "--yes"])?;
    assert_eq!(again.code, 3, "{again:?}");
    assert!(again.err.contains("already knows 5 other node(s)"), "{again:?}");
    Ok(())
}

/// Slots move while clients write: what was acknowledged is there, once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reshard_under_load_loses_nothing() -> Result<()> {
    needs!(REDIS);
    let servers = six()?;
    create(&servers)?;
    let seed = servers[0].address.clone();
    fill(&seed).await?;

    let (stop, stopped) = watch::channel(false);
    let writer = tokio::spawn({
        let seed = seed.clone();
        async move {
            let mut client = Client::new(&seed);
            let mut acknowledged = vec![0i64; 300];
            while !*stopped.borrow() {
                for (index, count) in acknowledged.iter_mut().enumerate() {
                    let key = format!("counter:{index}");
                    *count = client.call(&key, Command::new("INCR").arg(&key)).await?.int().context("a count")?;
                }
            }
            anyhow::Ok(acknowledged)
        }
    });
    let target = servers[1].address.to_string();
    let moved = tokio::task::spawn_blocking(move || {
        regrow_ok(&["reshard", &seed.to_string(), "--to", &target, "--slots", "1200", "--yes", "--json"])
    })
    .await??;
    stop.send(true)?;
    let acknowledged = writer.await??;
    assert_eq!(moved.json()["slots"], 1200, "{moved:?}");
    whole(&servers[0].address)?;
    all_there(&servers[0].address).await?;
    let mut client = Client::new(&servers[0].address);
    for (index, count) in acknowledged.iter().enumerate() {
        let key = format!("counter:{index}");
        assert_eq!(client.call(&key, Command::new("GET").arg(&key)).await?.int(), Some(*count), "{key}");
    }
    assert!(acknowledged.iter().all(|count| *count > 0));
    Ok(())
}

/// Everything that a broken move or a hand-made mistake leaves behind is found and mended without losing a key.
#[tokio::test]
async fn fix_mends_what_is_broken() -> Result<()> {
    needs!(REDIS);
    let servers = six()?;
    create(&servers)?;
    let seed = &servers[0].address;
    let entry = seed.to_string();
    fill(seed).await?;
    let slot = Slot::of_key(b"key:7");
    let number = slot.to_string();
    let owners = |servers: &[Server]| -> Result<(usize, usize)> {
        let masters: Vec<usize> = (0..6)
            .filter(|index| servers[*index].cli(&["ROLE"]).is_ok_and(|role| role.starts_with("master")))
            .collect();
        let has =
            |index: &usize| servers[*index].cli(&["GET", "key:7"]).is_ok_and(|answer| !answer.starts_with("MOVED"));
        let owner = masters.iter().copied().find(has).context("an owner")?;
        Ok((owner, masters.into_iter().find(|index| *index != owner).context("another")?))
    };
    let name = |index: usize| servers[index].cli(&["CLUSTER", "MYID"]);
    let mends = |what: &str| -> Result<()> {
        let found = regrow(&["check", &entry])?;
        assert_eq!(found.code, 1, "{what}: {found:?}");
        let refused = regrow(&["rebalance", &entry, "--yes"])?;
        assert_eq!(refused.code, 3, "{what}: {refused:?}");
        let fixed = regrow_ok(&["fix", &entry, "--yes", "--json"])?;
        assert_eq!(fixed.json()["done"], true, "{what}: {fixed:?}");
        whole(seed).context(what.to_owned())
    };

    let (owner, other) = owners(&servers)?;
    servers[owner].cli(&["CLUSTER", "SETSLOT", &number, "MIGRATING", &name(other)?])?;
    mends("only the way out")?;
    assert_eq!(owners(&servers)?.0, owner);

    servers[other].cli(&["CLUSTER", "SETSLOT", &number, "IMPORTING", &name(owner)?])?;
    mends("only the way in")?;

    // The cluster is down until the first repair, and the second one moves a key.
    let unowned = Slot::of_key(b"key:7").number().wrapping_sub(1).to_string();
    servers[other].cli(&["CLUSTER", "SETSLOT", &number, "IMPORTING", &name(owner)?])?;
    servers[owner].cli(&["CLUSTER", "SETSLOT", &number, "MIGRATING", &name(other)?])?;
    servers.iter().for_each(|server| drop(server.cli(&["CLUSTER", "DELSLOTS", &unowned])));
    mends("a slot without an owner, and half a move")?;
    let (owner, other) = owners(&servers)?;

    servers[other].cli(&["CLUSTER", "SETSLOT", &number, "IMPORTING", &name(owner)?])?;
    servers[owner].cli(&["CLUSTER", "SETSLOT", &number, "MIGRATING", &name(other)?])?;
    servers[owner].cli(&[
        "MIGRATE",
        &servers[other].address.host,
        &servers[other].address.port.to_string(),
        "key:7",
        "0",
        "1000",
    ])?;
    mends("half a move")?;
    assert_eq!(owners(&servers)?.0, other, "a move is carried to its end");

    // A key that has arrived and is still at the source, where it was written to since.
    let (owner, other) = owners(&servers)?;
    let (host, port) = (&servers[other].address.host, servers[other].address.port.to_string());
    servers[other].cli(&["CLUSTER", "SETSLOT", &number, "IMPORTING", &name(owner)?])?;
    servers[owner].cli(&["CLUSTER", "SETSLOT", &number, "MIGRATING", &name(other)?])?;
    servers[owner].cli(&["SET", "key:7", "old"])?;
    assert_eq!(servers[owner].cli(&["MIGRATE", host, &port, "key:7", "0", "1000", "COPY"])?, "OK");
    servers[owner].cli(&["SET", "key:7", "value 7"])?;
    mends("a key on both sides")?;
    assert_eq!((owners(&servers)?.0, servers[other].cli(&["GET", "key:7"])?.as_str()), (other, "value 7"));

    // Everybody forgets who serves a slot that holds a key.
    let (owner, _) = owners(&servers)?;
    for server in &servers {
        server.cli(&["CLUSTER", "DELSLOTS", &number])?;
    }
    assert!(regrow(&["check", &entry])?.out.contains("served by nobody"));
    mends("served by nobody")?;
    assert_eq!(owners(&servers)?.0, owner, "who has the keys gets the slot");
    assert_eq!(regrow_ok(&["fix", &entry, "--yes"])?.out, "nothing to repair\n");
    all_there(seed).await
}

/// A replica takes over on demand; a killed master is replaced, seen by the check, and rejoins as a replica or is removed.
#[tokio::test]
async fn masters_change() -> Result<()> {
    needs!(REDIS);
    let mut servers = six()?;
    create(&servers)?;
    let seed = servers[0].address.clone();
    fill(&seed).await?;
    let first = status(&seed)?["masters"][0].clone();
    let (old, new) = (text(&first["address"])?, text(&first["replicas"][0]["address"])?);
    let refused = regrow(&["failover", &seed.to_string(), &old])?;
    assert_eq!(refused.code, 3, "{refused:?}");
    regrow_ok(&["failover", &seed.to_string(), &new])?;
    whole(&seed)?;
    assert_eq!(status(&seed)?["masters"][0]["address"], new);
    all_there(&seed).await?;

    // Kill the new master without a word; its replica must be promoted by the others.
    let at = servers.iter().position(|server| server.address.to_string() == new).context("the master's server")?;
    let asked = servers
        .iter()
        .find(|server| server.address.to_string() != new && server.address.to_string() != old)
        .context("a third")?
        .address
        .clone();
    servers[at].kill()?;
    let mut link = Dialer::default().connect(&asked).await?;
    let promoted = format!("{old}@");
    let within = Patience::new("the replica is promoted");
    loop {
        let nodes = link.text(&Command::new("CLUSTER NODES")).await?;
        if nodes.lines().any(|line| line.contains(&promoted) && line.contains("master") && !line.contains("fail")) {
            break;
        }
        within.or_fail()?;
    }
    let found = regrow(&["check", &asked.to_string()])?;
    assert_eq!(found.code, 1, "{found:?}");
    assert!(found.out.contains("did not answer"), "{found:?}");
    servers[at].restart()?;
    // The servers settle among themselves.
    let within = Patience::new("the cluster is whole again");
    while regrow(&["check", &asked.to_string()])?.code != 0 {
        within.or_fail()?;
    }
    whole(&asked)?;
    // On a machine that stalls, the two may have changed places once more; that one of them follows the other is the point.
    let pair = status(&asked)?["masters"][0].clone();
    let (master, replica) = (text(&pair["address"])?, text(&pair["replicas"][0]["address"])?);
    assert!([&old, &new].contains(&&master) && [&old, &new].contains(&&replica), "it rejoins as a replica: {pair}");
    all_there(&asked).await?;

    // Gone for good, it is taken out by its name.
    let at = servers.iter().position(|server| server.address.to_string() == replica).context("the replica's server")?;
    servers[at].kill()?;
    regrow_ok(&["remove-node", &asked.to_string(), &text(&pair["replicas"][0]["id"])?, "--yes"])?;
    whole(&asked)
}

mod long {
    use super::*;

    /// A master and a replica come in, get slots and keys, and go again.
    #[tokio::test]
    async fn nodes_come_and_go() -> Result<()> {
        needs!(REDIS);
        let servers = six()?;
        create(&servers)?;
        let seed = &servers[0].address;
        let entry = seed.to_string();
        fill(seed).await?;
        for server in &servers {
            server.cli(&[
                "FUNCTION",
                "LOAD",
                "#!lua name=lib\nredis.register_function('f', function() return 1 end)",
            ])?;
        }

        let (master, replica) = (Server::node("127.0.0.1")?, Server::node("127.0.0.2")?);
        regrow_ok(&["add-node", &entry, &master.address.to_string()])?;
        whole(seed)?;
        assert_eq!(regrow_ok(&["rebalance", &entry, "--yes"])?.out, "nothing to move\n");
        let dry = regrow_ok(&["rebalance", &entry, "--include-empty", "--dry-run", "--json"])?.json();
        assert_eq!((dry["done"].as_bool(), dry["slots"].as_u64()), (Some(false), Some(0)));
        assert_eq!(regrow_ok(&["rebalance", &entry, "--include-empty", "--yes", "--json"])?.json()["slots"], 4096);
        whole(seed)?;
        all_there(seed).await?;
        assert!(master.cli(&["FUNCTION", "LIST"])?.contains("lib"), "a new master gets the functions");
        regrow_ok(&["add-node", &entry, &replica.address.to_string(), "--replica"])?;
        whole(seed)?;
        let ours = status(seed)?["masters"]
            .as_array()
            .context("masters")?
            .iter()
            .find(|node| node["address"] == master.address.to_string())
            .cloned()
            .context("the new master")?;
        assert_eq!(ours["replicas"][0]["address"], replica.address.to_string(), "the replica goes where none is");

        let taken = regrow(&["add-node", &entry, &replica.address.to_string()])?;
        assert_eq!(taken.code, 3, "{taken:?}");
        regrow_ok(&["remove-node", &entry, &replica.address.to_string(), "--yes"])?;
        whole(seed)?;
        assert_eq!(
            regrow_ok(&["remove-node", &entry, &master.address.to_string(), "--yes", "--json"])?.json()["slots"],
            4096
        );
        whole(seed)?;
        all_there(seed).await?;
        assert_eq!(status(seed)?["masters"].as_array().map(Vec::len), Some(3));
        assert_eq!(regrow(&["remove-node", &entry, &master.address.to_string(), "--yes"])?.code, 4);
        // Reset and empty, they can come in again.
        regrow_ok(&["add-node", &entry, &master.address.to_string(), "--replica"])?;
        whole(seed)
    }

    /// A cluster with passwords is reached, and keys move between its servers.
    #[tokio::test]
    async fn passwords() -> Result<()> {
        needs!(REDIS);
        let node = |host: &str| {
            Server::start(
                host,
                &[
                    "--cluster-enabled",
                    "yes",
                    "--cluster-node-timeout",
                    "1000",
                    "--requirepass",
                    "s3cret",
                    "--masterauth",
                    "s3cret",
                ],
            )
        };
        let servers: Vec<Server> = HOSTS.iter().map(|host| node(host)).collect::<Result<_>>()?;
        let addresses: Vec<String> = servers.iter().map(|server| server.address.to_string()).collect();
        let locked = regrow(&["create", &addresses[0], &addresses[1], &addresses[2], "--yes"])?;
        assert!(locked.code != 0 && locked.err.contains("NOAUTH"), "{locked:?}");
        regrow_ok(&["create", &addresses[0], &addresses[1], &addresses[2], "--yes", "--password", "s3cret"])?;
        let url = format!("redis-cluster://:s3cret@{}", addresses[0]);
        let mut link =
            Dialer { credentials: url.parse::<regrow_redis_client::url::Url>()?.credentials, ..Dialer::default() }
                .connect(&servers[0].address)
                .await?;
        assert_matches!(link.call(&Command::new("SET").arg("{06S}key").arg("v")).await?, Value::Simple(_));
        let moved = regrow_ok(&[
            "reshard",
            &url,
            "--to",
            &addresses[1],
            "--from",
            &addresses[0],
            "--slots",
            "5461",
            "--yes",
            "--json",
        ])?;
        assert_eq!((moved.json()["slots"].as_u64(), moved.json()["keys"].as_u64()), (Some(5461), Some(1)));
        regrow_ok(&["check", &url])?;
        assert!(!moved.out.contains("s3cret") && !moved.err.contains("s3cret"));
        Ok(())
    }
}
