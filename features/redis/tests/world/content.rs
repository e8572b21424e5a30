//! Server contents, read with each type's commands: the test oracle for migrations, independent of how they work.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use bytes::Bytes;
use regrow_redis_client::address::Address;
use regrow_redis_client::connection::Connection;
use regrow_redis_client::resp::{Command, Value};
use regrow_sys::clock::now_ms;

/// Every key of some servers, by database and name: its type, value and expiry as text.
pub(crate) type Contents = BTreeMap<(u32, Bytes), String>;

/// Reads all keys of some servers (the masters of a cluster, or one), in these databases.
pub(crate) async fn contents(servers: &[Address], databases: &[u32]) -> Result<Contents> {
    read_all(servers, databases, false).await
}

/// The same without expiries and what streams tell since 7.0, to be compared with what an older server holds.
pub(crate) async fn values(servers: &[Address], databases: &[u32]) -> Result<Contents> {
    read_all(servers, databases, true).await
}

/// The contents of two sides as of one moment. They are read one after the other, so keys that have expired by the end are left out.
pub(crate) async fn both(source: &[Address], target: &[Address], databases: &[u32]) -> Result<(Contents, Contents)> {
    let (mut a, mut b) = (contents(source, databases).await?, contents(target, databases).await?);
    let now = now_ms();
    for side in [&mut a, &mut b] {
        side.retain(|_, content| expiry(content).is_none_or(|at| at > now));
    }
    Ok((a, b))
}

/// The expiry in a key's text, in milliseconds since 1970.
fn expiry(content: &str) -> Option<u64> {
    content.split_once(" expires Int(")?.1.split_once(')')?.0.parse().ok()
}

async fn read_all(servers: &[Address], databases: &[u32], old: bool) -> Result<Contents> {
    let mut all = Contents::new();
    for server in servers {
        let mut link = super::dialer().connect(server).await?;
        for db in databases {
            if *db != 0 {
                link.ok(&Command::new("SELECT").number(*db)).await?;
            }
            let mut cursor = Bytes::from_static(b"0");
            // SCAN can return a key again while the server shrinks its table.
            let mut scanned = std::collections::BTreeSet::new();
            loop {
                let answer = link.call(&Command::new("SCAN").arg(&cursor).arg("COUNT").number(500)).await?;
                let parts = answer.array().context("SCAN")?;
                let mut keys: Vec<Bytes> =
                    parts[1].array().context("keys")?.iter().filter_map(Value::bytes).cloned().collect();
                keys.retain(|key| scanned.insert(key.clone()));
                for (key, content) in read(&mut link, &keys, old).await? {
                    let before = all.insert((*db, key.clone()), content);
                    anyhow::ensure!(servers.len() == 1 || before.is_none() || databases.len() > 1, "{key:?} is twice");
                }
                cursor = parts[0].bytes().context("cursor")?.clone();
                if cursor.as_ref() == b"0" {
                    break;
                }
            }
        }
    }
    Ok(all)
}

async fn read(link: &mut Connection, keys: &[Bytes], old: bool) -> Result<Vec<(Bytes, String)>> {
    let ask: Vec<Command> =
        keys.iter().flat_map(|key| [Command::new("TYPE").arg(key), Command::new("PEXPIRETIME").arg(key)]).collect();
    let heads = link.pipeline(&ask).await?;
    let kinds: Vec<String> = heads.iter().step_by(2).map(|kind| kind.text().unwrap_or_default().to_owned()).collect();
    let ask: Vec<Command> = keys
        .iter()
        .zip(&kinds)
        .map(|(key, kind)| match kind.as_str() {
            "string" => Command::new("GET").arg(key),
            "list" => Command::new("LRANGE").arg(key).args(["0", "-1"]),
            "set" => Command::new("SMEMBERS").arg(key),
            "zset" => Command::new("ZRANGE").arg(key).args(["0", "-1", "WITHSCORES"]),
            "hash" => Command::new("HGETALL").arg(key),
            "stream" => Command::new("XINFO STREAM").arg(key).args(["FULL", "COUNT", "0"]),
            _ => Command::new("TYPE").arg(key),
        })
        .collect();
    let values = link.pipeline(&ask).await?;
    let mut all = Vec::new();
    for (index, (key, value)) in keys.iter().zip(values).enumerate() {
        let kind = &kinds[index];
        if kind == "none" || matches!(value, Value::Null) {
            continue;
        }
        let text = match kind.as_str() {
            "set" => sorted(&value, 1),
            "hash" => sorted(&value, 2),
            "stream" => stream(&value, old),
            _ => format!("{value:?}"),
        };
        let expires = if old { String::new() } else { format!(" expires {:?}", heads[index * 2 + 1]) };
        all.push((key.clone(), format!("{kind}{expires}: {text}")));
    }
    Ok(all)
}

fn sorted(value: &Value, per: usize) -> String {
    let mut items: Vec<String> =
        value.array().unwrap_or_default().chunks(per).map(|chunk| format!("{chunk:?}")).collect();
    items.sort();
    items.join(" ")
}

/// All of a stream, but how it lies in memory and when consumers were last seen.
/// `old`: nor what servers before 7.0 do not know.
pub(crate) fn stream(value: &Value, old: bool) -> String {
    let mut text = String::new();
    for pair in value.array().unwrap_or_default().chunks(2) {
        let name = pair[0].text().unwrap_or_default();
        match name {
            "radix-tree-keys" | "radix-tree-nodes" => {}
            "max-deleted-entry-id" | "entries-added" | "recorded-first-entry-id" if old => {}
            "groups" => {
                for group in pair[1].array().unwrap_or_default() {
                    for part in group.array().unwrap_or_default().chunks(2) {
                        // Replicas of 7.0 itself do not learn of these two what XREADGROUP makes of them.
                        if matches!(part[0].text(), Some("entries-read" | "lag")) {
                            continue;
                        }
                        if part[0].text() != Some("consumers") {
                            text += &format!("{part:?} ");
                            continue;
                        }
                        for consumer in part[1].array().unwrap_or_default() {
                            let parts = consumer.array().unwrap_or_default().chunks(2);
                            let seen = ["seen-time", "active-time"];
                            for part in parts.filter(|part| !seen.contains(&part[0].text().unwrap_or_default())) {
                                text += &format!("{part:?} ");
                            }
                        }
                    }
                }
            }
            _ => text += &format!("{pair:?} "),
        }
    }
    text
}

/// The differences between two readings, shortened.
pub(crate) fn differences(source: &Contents, target: &Contents) -> Vec<String> {
    let cut = |text: Option<&String>| text.map_or("nothing".to_owned(), |text| text.chars().take(300).collect());
    let mut keys: Vec<_> = source.keys().chain(target.keys()).collect();
    keys.sort();
    keys.dedup();
    keys.into_iter()
        .filter(|key| source.get(*key) != target.get(*key))
        .map(|key| format!("{key:?}: {} | {}", cut(source.get(key)), cut(target.get(key))))
        .collect()
}
