//! The table of where a command's keys are says the same as a real server, for every command that the server has.

use crate::world::{REDIS, Server, open};
use anyhow::{Context, Result};
use regrow_redis::keys::Keys;
use regrow_redis_client::resp::{Command, Value};
use regrow_testing::needs;

/// Words that a command is tried with beyond those that it must have.
const MORE: usize = 7;

/// Commands whose keys follow an option, also where other words look like one.
const OPTIONS: &[&str] = &[
    "SORT a BY store STORE b",
    "SORT a BY w_* GET store GET # LIMIT 0 9 DESC STORE b",
    "SORT a STORE b STORE c",
    "GEORADIUS a 1 2 3 km STORE b",
    "GEORADIUS a 1 2 3 km COUNT 4 ANY ASC STOREDIST b",
    "GEORADIUSBYMEMBER a store 1 km STORE b",
    "GEORADIUSBYMEMBER a m 1 km WITHDIST",
    "XREAD COUNT 1 BLOCK 0 STREAMS a b 0 0",
    "XREADGROUP GROUP streams streams COUNT 1 NOACK STREAMS a b > >",
    "ZUNIONSTORE a 2 b c WEIGHTS 1 2 AGGREGATE MAX",
    "ZRANGESTORE a b 0 -1",
    "BITOP NOT a b",
    "MIGRATE h 1 a 0 9 COPY",
    "MIGRATE h 1  0 9 COPY REPLACE AUTH2 keys KEYS KEYS a b",
    "EVAL code 2 a b c",
    "COPY a b DB 1 REPLACE",
    "PFDEBUG ENCODING a",
];

/// Calls of a command with as many words as it takes. Each word after the name is the number of its place, so that an
/// answer names places, and every word may be a count.
fn calls(entry: &[Value]) -> Option<Vec<Vec<String>>> {
    let name = entry.first()?.text()?;
    let subcommands = entry.get(9).and_then(Value::array).unwrap_or_default();
    let mut heads: Vec<(Vec<String>, i64)> = subcommands
        .iter()
        .filter_map(|sub| {
            let words = sub.array()?.first()?.text()?.split('|').map(str::to_owned).collect();
            Some((words, sub.array()?.get(1)?.int()?))
        })
        .collect();
    if heads.is_empty() {
        heads.push((vec![name.to_owned()], entry.get(1)?.int()?));
    }
    let mut calls = Vec::new();
    for (head, arity) in heads {
        let least = usize::try_from(arity.unsigned_abs()).ok()?;
        for count in least..=least + if arity < 0 { MORE } else { 0 } {
            let places = (head.len()..count).map(|place| place.to_string());
            calls.push(head.iter().cloned().chain(places).collect());
        }
    }
    Some(calls)
}

/// Whether what stands where keys stand are channels: they have slots, but no keys are told.
fn names_channels(entry: &[Value]) -> bool {
    let specs = entry.get(8).and_then(Value::array).unwrap_or_default();
    let flags = specs.iter().filter_map(|spec| spec.array()?.get(1)?.array());
    flags.flatten().any(|flag| flag.text() == Some("not_key"))
}

#[tokio::test]
async fn as_the_server_says() -> Result<()> {
    needs!(REDIS);
    let server = Server::start("127.0.0.1", &[])?;
    let mut link = open(&server).await?;
    let commands = link.call(&Command::new("COMMAND")).await?;
    let commands = commands.array().context("the server's commands")?;
    let (mut wrong, mut tried, mut with_keys) = (Vec::new(), 0, 0);
    for entry in commands {
        let entry = entry.array().context("a command")?;
        let name = entry[0].text().context("a name")?.to_uppercase();
        if names_channels(entry) {
            continue;
        }
        let Some(keys) = Keys::of(name.as_bytes()).or_else(|| Keys::of_server(entry)) else {
            wrong.push(format!("{name}: nobody says where its keys are"));
            continue;
        };
        let mut calls = calls(entry).context("what a command takes")?;
        let own = OPTIONS.iter().filter(|line| line.split(' ').next() == Some(&name));
        calls.extend(own.map(|line| line.split(' ').map(str::to_owned).collect()));
        let asked: Vec<_> = calls.iter().map(|words| Command::new("COMMAND GETKEYS").args(words)).collect();
        for (words, answer) in calls.iter().zip(link.pipeline(&asked).await?) {
            let told: Vec<String> = match &answer {
                Value::Error(text) if text.ends_with(b"no key arguments") => Vec::new(),
                // Words without a meaning have no keys for anybody.
                Value::Error(_) => continue,
                _ => answer.array().context("keys")?.iter().filter_map(|key| key.text().map(str::to_owned)).collect(),
            };
            let mut found = Vec::new();
            keys.each(words.as_slice(), |at| found.push(words[at].clone()));
            tried += 1;
            with_keys += usize::from(!told.is_empty());
            let sorted = |mut keys: Vec<String>| {
                keys.sort();
                keys
            };
            if sorted(found.clone()) != sorted(told.clone()) {
                wrong.push(format!("{}: {found:?}, the server says {told:?}", words.join(" ")));
            }
            let writes = entry[2].array().is_some_and(|flags| flags.iter().any(|flag| flag.text() == Some("write")));
            if writes && !told.is_empty() && Keys::of(name.as_bytes()).is_none() {
                wrong.push(format!("{name} writes keys and is not in the table"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(tried > 500 && with_keys > 300, "{tried} calls tried, {with_keys} with keys");
    Ok(())
}
