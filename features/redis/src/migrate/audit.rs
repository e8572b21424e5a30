//! The audit before a migration: facts about source and target, and reasons not to migrate.

use std::collections::BTreeMap;

use regrow_redis_client::address::Address;
use regrow_redis_client::connection::{Connection, Error};
use regrow_redis_client::info::Info;
use regrow_redis_client::resp::{Command, Value};

use super::all_keys::fields_expire_in;
use super::deployment::Deployment;
use super::error::MigrateError;
use super::options::Options;
use super::release::Release;

/// Keys looked at by chance on each master, for their size.
const SAMPLE_KEYS: usize = 200;
/// A value of this size is named.
const BIG_BYTES: u64 = 32 << 20;
/// Big keys named.
const BIG_NAMED_MAX: usize = 20;
/// Keys that a master passes over at once when it looks for vector sets, and how often it is asked for that.
const VECTORS_AT_ONCE: u64 = 5000;
const VECTORS_ASKED_MAX: usize = 100;

/// Commands with several keys: where these are used, keys of one command may fall into several slots.
const SEVERAL_KEYS: [&str; 26] = [
    "mset",
    "msetnx",
    "mget",
    "del",
    "unlink",
    "rename",
    "renamenx",
    "smove",
    "lmove",
    "rpoplpush",
    "blmove",
    "brpoplpush",
    "sunionstore",
    "sinterstore",
    "sdiffstore",
    "zunionstore",
    "zinterstore",
    "zdiffstore",
    "zrangestore",
    "pfmerge",
    "bitop",
    "copy",
    "sort",
    "eval",
    "evalsha",
    "fcall",
];

/// A master.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Master {
    /// Where it is.
    pub address: Address,
    /// Its own version, as it says.
    pub version: String,
    /// Make and version.
    #[serde(skip)]
    pub release: Release,
    /// `redis` or `valkey`.
    pub server: &'static str,
    /// Keys by database.
    pub keys: BTreeMap<u32, u64>,
    /// Bytes of memory used.
    pub memory: u64,
    /// Its limit of memory; 0: none.
    pub memory_max: u64,
    /// Its eviction policy at that limit.
    pub policy: String,
    /// Bytes of its backlog for replicas that come back.
    pub backlog: u64,
    /// Kilobytes a second that come in now.
    pub input_kbps: u64,
    /// Libraries of functions.
    pub functions: u64,
    /// Scripts that clients have loaded.
    pub scripts: u64,
    /// Users of the ACL beside the default one; `None`: it does not tell.
    pub users: Option<u64>,
    /// Modules.
    pub modules: Vec<String>,
    /// Databases that have a vector set among the keys looked at, with the name of one.
    pub vector_sets: BTreeMap<u32, String>,
    /// How often vectors were added (`VADD`) since it was started; 0 when all keys were looked at.
    pub vectors_added: u64,
    /// Calls of commands with several keys.
    pub several_keys: BTreeMap<String, u64>,
    /// Big values met by chance: key, bytes.
    pub big_keys: Vec<(String, u64)>,
    /// Whether it has the command for replication.
    pub replication: bool,
    /// Whether fields of its hashes may expire.
    pub field_expiries: bool,
    /// Hashes of which some fields expire.
    pub expiring_hashes: u64,
    /// Replicas that it wants to hear of before it takes a write; 0: none, or it does not tell.
    pub replicas_wanted: u64,
    /// Whether sentinels watch it.
    pub sentinels: bool,
    /// Its `notify-keyspace-events`; `None`: it does not tell.
    pub events: Option<String>,
}

/// How much something weighs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Weight {
    /// Good to know.
    Note,
    /// May make trouble.
    Warning,
    /// Must be put right first.
    Blocker,
}

/// Something found.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Finding {
    /// The severity.
    pub weight: Weight,
    /// The description.
    pub text: String,
}

/// Source and target, and what was found.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Audit {
    /// Masters of the source.
    pub source: Vec<Master>,
    /// Masters of the target.
    pub target: Vec<Master>,
    /// The audit's findings.
    pub findings: Vec<Finding>,
}

impl Audit {
    /// Whether anything must be put right first.
    pub fn blocked(&self) -> bool {
        self.findings.iter().any(|finding| finding.weight == Weight::Blocker)
    }
}

/// Looks at source and target. `resumed`: a migration goes on, so that the target has keys already.
pub async fn audit(source: &Deployment, target: &Deployment, options: &Options, resumed: bool) -> Result<Audit, Error> {
    let vectors = !options.by_scan && !resumed;
    let (from, to) = (masters(source, vectors).await?, masters(target, false).await?);
    for (deployment, masters) in [(source, &from), (target, &to)] {
        for master in masters {
            deployment.note(master.release);
        }
    }
    let findings = findings(&from, &to, source.cluster(), target.cluster(), options, resumed);
    Ok(Audit { source: from, target: to, findings })
}

/// `vectors`: whether vector sets are looked for.
async fn masters(deployment: &Deployment, vectors: bool) -> Result<Vec<Master>, Error> {
    let mut masters = Vec::new();
    for mut link in deployment.links().await? {
        let mut master = look(&mut link).await?;
        if vectors && has(&mut link, "vadd").await {
            let whole;
            (master.vector_sets, whole) = vector_sets(&mut link, master.keys.keys().copied()).await;
            master.vectors_added *= u64::from(!whole);
        }
        masters.push(master);
    }
    Ok(masters)
}

async fn look(link: &mut Connection) -> Result<Master, Error> {
    let text = link.text(&Command::new("INFO everything")).await?;
    let info = Info::parse(&text);
    let bytes = |name: &str| info.number(name).and_then(|number| u64::try_from(number).ok()).unwrap_or(0);
    let keys: BTreeMap<u32, u64> =
        (0..).take(16_384).filter_map(|db| Some((db, keys_of(info.text(&format!("db{db}"))?)?))).collect();
    // If a query is not permitted, its value stays unknown and the audit continues.
    let count = |answer: Result<Value, Error>| answer.ok().and_then(|list| Some(list.array()?.len() as u64));
    let functions = count(link.call(&Command::new("FUNCTION LIST")).await).unwrap_or(0);
    let users = count(link.call(&Command::new("ACL USERS")).await).map(|users| users.saturating_sub(1));
    let modules = match link.call(&Command::new("MODULE LIST")).await {
        Ok(list) => list.array().unwrap_or_default().iter().filter_map(loaded_module).collect(),
        Err(_) => Vec::new(),
    };
    let several_keys = SEVERAL_KEYS
        .iter()
        .filter_map(|name| Some(((*name).to_owned(), calls(info.text(&format!("cmdstat_{name}"))?)?)))
        .collect();
    let release = Release::of(&info);
    let setting = async |link: &mut Connection, name: &str| match link.call(&Command::new("CONFIG GET").arg(name)).await
    {
        Ok(found) => found.array().and_then(|pair| Some(pair.get(1)?.text()?.to_owned())),
        Err(_) => None,
    };
    let wanted = setting(link, "min-replicas-to-write").await;
    Ok(Master {
        address: link.address().clone(),
        version: crate::upgrade::version(&info),
        release,
        server: if release.valkey { "valkey" } else { "redis" },
        keys,
        memory: bytes("used_memory"),
        memory_max: bytes("maxmemory"),
        policy: info.text("maxmemory_policy").unwrap_or("?").to_owned(),
        backlog: bytes("repl_backlog_size"),
        input_kbps: info.text("instantaneous_input_kbps").and_then(|text| text.parse::<f64>().ok()).unwrap_or(0.0)
            as u64,
        functions,
        scripts: bytes("number_of_cached_scripts"),
        users,
        modules,
        vector_sets: BTreeMap::new(),
        vectors_added: info.text("cmdstat_VADD").and_then(calls).unwrap_or(0),
        several_keys,
        big_keys: big_keys(link).await?,
        replication: has(link, "psync").await,
        field_expiries: release.support().fields.is_some(),
        expiring_hashes: fields_expire_in(&text),
        replicas_wanted: wanted.and_then(|wanted| wanted.parse().ok()).unwrap_or(0),
        sentinels: match link.text(&Command::new("CLIENT LIST").args(["TYPE", "pubsub"])).await {
            Ok(list) => list.contains(" name=sentinel-"),
            Err(_) => false,
        },
        events: setting(link, "notify-keyspace-events").await,
    })
}

/// Whether a server has a command. One that does not tell may have it.
async fn has(link: &mut Connection, command: &'static str) -> bool {
    match link.call(&Command::new("COMMAND INFO").arg(command)).await {
        Ok(found) => found.array().and_then(<[Value]>::first) != Some(&Value::Null),
        Err(_) => true,
    }
}

/// Whether these events are all that writes of keys tell, by the names of commands (`E`).
fn tells_all(events: &str) -> bool {
    events.contains('E') && (events.contains('A') || "g$lshzxet".chars().all(|kind| events.contains(kind)))
}

/// `keys=5,expires=1,avg_ttl=0`.
pub(super) fn keys_of(text: &str) -> Option<u64> {
    text.strip_prefix("keys=")?.split(',').next()?.parse().ok()
}

/// `calls=5,usec=…`.
pub(super) fn calls(text: &str) -> Option<u64> {
    text.strip_prefix("calls=")?.split(',').next()?.parse().ok()
}

/// The name of a module that was loaded from a file. Those that a server is built with (`lua` of Valkey) have no file; the values
/// of the others only such a module understands, and a snapshot that has some is refused.
fn loaded_module(module: &Value) -> Option<String> {
    let parts = module.array()?;
    let field = |name| {
        let at = parts.iter().position(|part| part.text() == Some(name))?;
        parts.get(at + 1)?.text()
    };
    let built_in = field("path").is_some_and(|path| !path.contains('/') && !path.contains(".so"));
    field("name").filter(|_| !built_in).map(str::to_owned)
}

async fn big_keys(link: &mut Connection) -> Result<Vec<(String, u64)>, Error> {
    let ask: Vec<Command> = (0..SAMPLE_KEYS).map(|_| Command::new("RANDOMKEY")).collect();
    let mut keys: Vec<_> = link.pipeline(&ask).await?.iter().filter_map(Value::bytes).cloned().collect();
    keys.sort();
    keys.dedup();
    let ask: Vec<Command> =
        keys.iter().map(|key| Command::new("MEMORY USAGE").arg(key).arg("SAMPLES").arg("1")).collect();
    let sizes = link.pipeline(&ask).await?;
    let mut big_value: Vec<(String, u64)> = keys
        .iter()
        .zip(sizes)
        .filter_map(|(key, size)| Some((super::progress::shown(key), u64::try_from(size.int()?).ok()?)))
        .filter(|(_, size)| *size >= BIG_BYTES)
        .collect();
    big_value.sort_by_key(|(_, size)| std::cmp::Reverse(*size));
    big_value.truncate(BIG_NAMED_MAX);
    Ok(big_value)
}

/// A vector set of each database that has one, and whether all were found: the look is a bounded one.
async fn vector_sets(link: &mut Connection, databases: impl Iterator<Item = u32>) -> (BTreeMap<u32, String>, bool) {
    let (mut found, mut asked) = (BTreeMap::new(), 0);
    for db in databases {
        let mut cursor = "0".to_owned();
        loop {
            let scan = Command::new("SCAN").arg(&cursor).args(["TYPE", "vectorset", "COUNT"]).number(VECTORS_AT_ONCE);
            let page = link.pipeline(&[Command::new("SELECT").number(db), scan]).await;
            asked += 1;
            // If the query is not permitted, the result is unknown.
            let Some(page) = page.as_ref().ok().and_then(|answers| answers.get(1)?.array()) else {
                return (found, false);
            };
            if let Some(key) = page.get(1).and_then(Value::array).and_then(|keys| keys.first()?.bytes()) {
                found.insert(db, super::progress::shown(key));
                break;
            }
            match page.first().and_then(Value::text) {
                None | Some("0") => break,
                Some(_) if asked >= VECTORS_ASKED_MAX => return (found, false),
                Some(next) => cursor = next.to_owned(),
            }
        }
    }
    (found, true)
}

/// The message for a master whose version lacks a required feature: on the source, pausing only writers (since 6.2);
/// on the target, absolute expiry times (PEXPIRETIME, since 7.0).
fn too_old(deployment: &str, address: &Address, release: Release, version: &str) -> Option<String> {
    let (oldest, why) = match deployment {
        "source" => ((6, 2), "older ones cannot pause writers alone (CLIENT PAUSE … WRITE)"),
        _ => ((7, 0), "older ones do not tell when a key expires (PEXPIRETIME)"),
    };
    // The first Valkey was 7.2.
    (release.version < oldest).then(|| {
        let (major, minor) = oldest;
        format!("the {deployment} {address} has version {version}; {major}.{minor} is the oldest that works, because {why}: upgrade it first")
    })
}

/// Refuses sides of which a master is too old even to be compared.
pub async fn old_enough(source: &Deployment, target: &Deployment) -> Result<(), MigrateError> {
    for (name, deployment) in [("source", source), ("target", target)] {
        for mut link in deployment.links().await? {
            let info = Info::parse(&link.text(&Command::new("INFO").arg("server")).await?);
            let (release, version) = (Release::of(&info), crate::upgrade::version(&info));
            deployment.note(release);
            if let Some(why) = too_old(name, link.address(), release, &version) {
                return Err(MigrateError::refused(why, "nothing was changed"));
            }
        }
    }
    Ok(())
}

/// The reasons not to migrate. Pure.
fn findings(
    source: &[Master],
    target: &[Master],
    from_cluster: bool,
    to_cluster: bool,
    options: &Options,
    resumed: bool,
) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut add = |weight, text: String| found.push(Finding { weight, text });
    let hashes: u64 = source.iter().map(|master| master.expiring_hashes).sum();
    for master in target {
        if let Some(why) = too_old("target", &master.address, master.release, &master.version) {
            add(Weight::Blocker, why);
        }
        if let Some(other) = source.iter().find(|other| !master.release.reads_from(other.release)) {
            add(
                Weight::Blocker,
                format!(
                    "the target {} ({}) is older than the source ({}) and does not read all of its values",
                    master.address, master.release, other.release
                ),
            );
        }
        if !master.field_expiries && hashes > 0 {
            add(
                Weight::Blocker,
                format!(
                    "{hashes} hash(es) of the source have fields that expire, which the target {} ({}) cannot: use Redis 7.4, Valkey 9 or newer",
                    master.address, master.release
                ),
            );
        } else if !master.field_expiries && source.iter().any(|other| other.field_expiries) {
            add(
                Weight::Warning,
                format!(
                    "the target {} ({}) cannot let fields of hashes expire: clients must not use HEXPIRE and the like at the source meanwhile, or it stops",
                    master.address, master.release
                ),
            );
        }
        let keys: u64 = master.keys.values().sum();
        if keys > 0 && !resumed {
            add(Weight::Blocker, format!("the target {} is not empty: it has {keys} keys", master.address));
        }
        if master.memory_max > 0 && master.policy != "noeviction" {
            add(
                Weight::Blocker,
                format!(
                    "the target {} would throw keys away when it is full: set its maxmemory-policy from {} to noeviction for the time being",
                    master.address, master.policy
                ),
            );
        }
    }
    for master in source {
        if let Some(why) = too_old("source", &master.address, master.release, &master.version) {
            add(Weight::Blocker, why);
        }
        for (db, keys) in &master.keys {
            if !options.databases.contains_key(db) && !options.left.contains(db) {
                add(
                    Weight::Blocker,
                    format!(
                        "database {db} of the source ({keys} keys) has no place: give --db {db}=TO or --leave-db {db}"
                    ),
                );
            }
        }
        if master.users.unwrap_or(0) > 0 {
            add(
                Weight::Warning,
                format!(
                    "{} user(s) of the source {} are not carried over: set them up on the target",
                    master.users.unwrap_or(0),
                    master.address
                ),
            );
        }
        if master.scripts > 0 {
            add(
                Weight::Note,
                format!(
                    "{} script(s) were loaded at {}: clients that use EVALSHA must be ready to load them again",
                    master.scripts, master.address
                ),
            );
        }
        if !master.modules.is_empty() {
            let values = if options.by_scan {
                "the target needs them, too, to take their values"
            } else {
                "their values are not carried over by replication, and end it: if there are any, give --by scan"
            };
            add(Weight::Warning, format!("modules at {}: {}; {values}", master.address, master.modules.join(", ")));
        }
        // A migration that goes on has its snapshot, and carries what is written since.
        let vectors = !options.by_scan && !resumed;
        if let Some((db, key)) = master.vector_sets.iter().find(|(db, _)| vectors && !options.left.contains(db)) {
            add(
                Weight::Blocker,
                format!(
                    "\"{key}\" in database {db} of {} is a vector set, which replication does not carry over: give --by scan",
                    master.address
                ),
            );
        } else if vectors && master.vector_sets.is_empty() && master.vectors_added > 0 {
            add(
                Weight::Warning,
                format!(
                    "{} was given vectors {} time(s) (VADD), and replication does not carry vector sets over: if there still are any, give --by scan",
                    master.address, master.vectors_added
                ),
            );
        }
        match (&master.events, options.by_scan) {
            (_, true) if options.is_compared_once => {}
            (Some(events), true) if !tells_all(events) => add(
                Weight::Blocker,
                format!(
                    "{} does not tell which keys are written: set its notify-keyspace-events from {events:?} to \"AE\" (CONFIG SET, or the provider's parameter group)",
                    master.address
                ),
            ),
            (None, true) => add(
                Weight::Warning,
                format!(
                    "{} does not tell its notify-keyspace-events: unless they are \"AE\", live writes are missed",
                    master.address
                ),
            ),
            (_, false) if !master.replication => add(
                Weight::Blocker,
                format!("{} has no command for replication (PSYNC): give --by scan", master.address),
            ),
            _ => {}
        }
        if !options.by_scan && master.replicas_wanted > 0 {
            add(
                Weight::Warning,
                format!(
                    "{} takes writes only while it hears of {} replica(s) (min-replicas-to-write), and now and then the migration counts as one: do not rely on that setting meanwhile",
                    master.address, master.replicas_wanted
                ),
            );
        }
        if !options.by_scan && master.sentinels {
            add(
                Weight::Note,
                format!(
                    "sentinels watch {}: they list the migration as a replica with port 0, until SENTINEL RESET afterwards",
                    master.address
                ),
            );
        }
        if !options.by_scan && master.input_kbps > 0 && master.backlog / 1024 / master.input_kbps < 60 {
            add(
                Weight::Warning,
                format!(
                    "the backlog of {} ({} KiB) holds {} s of what comes in now ({} KiB/s): after a longer break a new snapshot is needed; raise repl-backlog-size",
                    master.address,
                    master.backlog / 1024,
                    master.backlog / 1024 / master.input_kbps,
                    master.input_kbps
                ),
            );
        }
        for (key, bytes) in &master.big_keys {
            add(Weight::Note, format!("big value at {}: \"{key}\", {} MiB", master.address, bytes >> 20));
        }
        if to_cluster && !from_cluster && !master.several_keys.is_empty() {
            let list: Vec<String> = master.several_keys.iter().map(|(name, calls)| format!("{name} {calls}")).collect();
            add(
                Weight::Note,
                format!(
                    "commands with several keys used at {}: {}; a cluster refuses them where the keys are in several slots",
                    master.address,
                    list.join(", ")
                ),
            );
        }
    }
    let used: u64 = source.iter().map(|master| master.memory).sum();
    let room: u64 = target.iter().map(|master| master.memory_max).sum();
    if target.iter().all(|master| master.memory_max > 0) && room < used {
        add(Weight::Warning, format!("the source uses {} MiB, the target may use {} MiB", used >> 20, room >> 20));
    }
    for (from, to) in &options.databases {
        if to_cluster && *to != 0 {
            add(Weight::Blocker, format!("a cluster has database 0 only: database {from} cannot go to {to}"));
        }
        if options.databases.iter().any(|(other, same)| other < from && same == to) {
            add(Weight::Blocker, format!("two databases go to database {to}, where their keys could clash"));
        }
    }
    found.sort_by_key(|finding| std::cmp::Reverse(finding.weight));
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A master of a version of Redis, or of Valkey where a `v` stands before it.
    fn of(version: &str) -> Master {
        let own = version.strip_prefix('v');
        let text = match own {
            Some(own) => format!("redis_version:7.2.4\r\nvalkey_version:{own}\r\n"),
            None => format!("redis_version:{version}\r\n"),
        };
        let release = Release::of(&Info::parse(&text));
        let field_expiries = release.support().fields.is_some();
        Master { version: own.unwrap_or(version).into(), release, field_expiries, ..master() }
    }

    fn master() -> Master {
        Master {
            address: Address::new("h", 1),
            version: "7.0.15".into(),
            release: Release { valkey: false, version: (7, 0) },
            server: "redis",
            expiring_hashes: 0,
            replicas_wanted: 0,
            sentinels: false,
            keys: BTreeMap::new(),
            memory: 5 << 20,
            memory_max: 0,
            policy: "noeviction".into(),
            backlog: 1 << 20,
            input_kbps: 0,
            functions: 0,
            scripts: 0,
            users: Some(0),
            modules: Vec::new(),
            vector_sets: BTreeMap::new(),
            vectors_added: 0,
            several_keys: BTreeMap::new(),
            big_keys: Vec::new(),
            replication: true,
            field_expiries: false,
            events: Some(String::new()),
        }
    }

    /// Each thing that can be wrong is found, alone.
    #[test]
    fn each_finding() {
        let full = BTreeMap::from([(0, 3)]);
        for (source, target, text) in [
            (master(), of("6.2.7"), "7.0 is the oldest"),
            (of("7.2.1"), master(), "the target h:1 (Redis 7.0) is older than the source (Redis 7.2)"),
            (of("v9.1.2"), master(), "the target h:1 (Redis 7.0) is older than the source (Valkey 9.1)"),
            (Master { expiring_hashes: 2, ..of("v9.1.2") }, of("v8.1.0"), "2 hash(es) of the source"),
            (Master { expiring_hashes: 2, ..of("8.0.1") }, of("7.2.5"), "2 hash(es) of the source"),
            (of("8.0.1"), of("v8.1.0"), "clients must not use HEXPIRE"),
            (Master { replicas_wanted: 1, ..master() }, master(), "min-replicas-to-write"),
            (Master { sentinels: true, ..master() }, master(), "SENTINEL RESET"),
            (Master { vector_sets: BTreeMap::from([(0, "v".into())]), ..master() }, master(), "\"v\" in database 0"),
            (Master { vectors_added: 3, ..master() }, master(), "vectors 3 time(s)"),
            (Master { modules: vec!["m".into()], ..master() }, master(), "give --by scan"),
            (master(), Master { keys: full, ..master() }, "not empty"),
            (master(), Master { memory_max: 9 << 20, policy: "allkeys-lru".into(), ..master() }, "throw keys away"),
            (of("6.0.16"), master(), "the source h:1 has version 6.0.16; 6.2 is the"),
            (Master { keys: BTreeMap::from([(3, 1)]), ..master() }, master(), "database 3 of the source"),
            (Master { users: Some(2), ..master() }, master(), "2 user(s)"),
            (Master { input_kbps: 100, ..master() }, master(), "holds 10 s"),
            (master(), Master { memory_max: 4 << 20, ..master() }, "may use 4 MiB"),
            (Master { several_keys: BTreeMap::from([("mset".into(), 7)]), ..master() }, master(), "mset 7"),
        ] {
            let found = findings(&[source], &[target], false, true, &Options::default(), false);
            assert!(found.iter().any(|finding| finding.text.contains(text)), "{text}: {found:?}");
        }
        assert_eq!(findings(&[master()], &[master()], false, true, &Options::default(), false), []);
    }

    /// Which versions are too old, on either side, also when a migration goes on.
    #[test]
    fn versions() {
        for (version, blocked) in [
            ("2.8.24", true),
            ("5.0.1", true),
            ("6.0.16", true),
            ("6.2.0", true),
            ("6.2.14", true),
            ("?", true),
            ("7.0.0", false),
            ("7.0.15", false),
            ("7.2", false),
            ("10.0.1", false),
        ] {
            for resumed in [false, true] {
                let found = findings(&[of(version)], &[of("10.0.1")], false, false, &Options::default(), resumed);
                let found = found.iter().any(|finding| finding.weight == Weight::Blocker);
                assert_eq!(found, blocked && !version.starts_with("6.2"), "source {version}");
            }
            let target = of(version);
            let old = too_old("target", &target.address, target.release, version);
            assert_eq!(old.is_some(), blocked, "target {version}");
        }
    }

    /// Each family reads the other's values, including field expiries between versions that support them.
    #[test]
    fn families() {
        for (source, target) in
            [("7.2.4", "v9.1.2"), ("8.0.1", "v9.1.2"), ("v9.1.2", "8.0.1"), ("v8.1.0", "7.2.4"), ("7.0.1", "v8.0.1")]
        {
            let source = Master { expiring_hashes: u64::from(of(source).field_expiries), ..of(source) };
            assert_eq!(findings(&[source], &[of(target)], false, false, &Options::default(), false), [], "{target}");
        }
    }

    /// A built-in module has no file.
    #[test]
    fn modules() {
        let text = |text: &'static str| Value::Bulk(text.into());
        let module = |path| {
            let parts = ["name", "m", "ver", "1", "path", path, "args"].map(text).to_vec();
            loaded_module(&Value::Array([parts, vec![Value::Array(Vec::new())]].concat()))
        };
        assert_eq!([module("lua"), module("")], [None, None]);
        assert_eq!(module("/usr/lib/redis/redisearch.so").as_deref(), Some("m"));
        let old = Value::Array(["name", "m", "ver", "1"].map(text).to_vec());
        assert_eq!(loaded_module(&old).as_deref(), Some("m"));
    }

    #[test]
    fn mappings() {
        let options =
            |pairs: &[(u32, u32)]| Options { databases: pairs.iter().copied().collect(), ..Options::default() };
        let texts = |pairs: &[(u32, u32)], cluster| -> Vec<String> {
            let found = findings(&[master()], &[master()], false, cluster, &options(pairs), false);
            found.into_iter().map(|finding| finding.text).collect()
        };
        assert!(texts(&[(0, 0), (1, 1)], false).is_empty());
        assert_eq!(texts(&[(1, 1)], true), ["a cluster has database 0 only: database 1 cannot go to 1"]);
        assert_eq!(texts(&[(0, 0), (1, 0)], true), ["two databases go to database 0, where their keys could clash"]);
    }
}
