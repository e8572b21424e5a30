//! Which commands there are, and how each is sent. Pure.
//!
//! Which commands there are comes from the server's own `COMMAND`, where their keys stand from [`crate::keys`]; what a
//! command means for a whole cluster is in a table of ours. A command that the server does not know goes nowhere.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use regrow_redis_client::resp::Value;

use crate::keys::Keys;

use super::merge::Merge;

/// Where the timeout of a blocking command stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timeout {
    /// The first argument, in seconds.
    First,
    /// The last argument, in seconds.
    Last,
    /// The argument after `BLOCK`, in milliseconds; without it the command does not block.
    Block,
}

/// How a command is sent.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Routing {
    /// To the master of its keys' slot; without keys to any master.
    Keyed,
    /// As `Keyed`, but keys of several slots are sent apart and the answers put together. The number: words for each key.
    Split(Merge, usize),
    /// To the master of its keys' slot, on a connection of its own.
    Blocking(Timeout),
    /// To every master; the answers are put together.
    All(Merge),
    /// `SCAN`: to one master after the other.
    Scan,
    /// By the proxy itself.
    Local(Local),
    /// By the first subcommand that fits, else by the last entry, whose name is empty.
    Container(&'static [(&'static str, Routing)]),
    /// Not at all, and why.
    Refused(&'static str),
}

/// A command that the proxy handles itself, or on a connection dedicated to the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Local {
    Auth,
    Client,
    Discard,
    Echo,
    Exec,
    Hello,
    Multi,
    Ping,
    Quit,
    Reset,
    Select,
    Subscribe,
    PSubscribe,
    SSubscribe,
    Unsubscribe,
    PUnsubscribe,
    SUnsubscribe,
    Unwatch,
    Wait,
    Watch,
}

/// A command.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct CommandSpec {
    /// Words that it has with its name; negative: at least so many.
    pub(crate) arity: i32,
    /// Whether it may be repeated when its fate is unknown.
    pub(crate) readonly: bool,
    /// Where its keys are.
    pub(crate) keys: Keys,
    /// How it is sent.
    pub(crate) kind: Routing,
}

impl CommandSpec {
    /// The way of this call, its subcommand looked at.
    pub(crate) fn kind_for(&self, subcommand: Option<&[u8]>) -> Routing {
        let Routing::Container(list) = self.kind else { return self.kind };
        let subcommand = subcommand.unwrap_or_default();
        list.iter()
            .find(|(name, _)| name.is_empty() || subcommand.eq_ignore_ascii_case(name.as_bytes()))
            .map_or(Routing::Keyed, |(_, kind)| *kind)
    }

    /// Whether a call may have so many words.
    pub(crate) fn takes(&self, words: usize) -> bool {
        match usize::try_from(self.arity) {
            Ok(exact) => words == exact,
            Err(_) => words >= self.arity.unsigned_abs() as usize,
        }
    }
}

/// FNV-1a. The table is looked into with words that a client sends, but none of them is ever put in.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Hasher for Fnv {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
}

/// Letters of a command's name.
pub(crate) const NAME_BYTES_MAX: usize = 64;
/// Commands of one server; the largest with all its modules has some 500.
const COMMANDS_MAX: usize = 10_000;

/// All commands of a server.
#[derive(Debug, Default)]
pub(crate) struct CommandTable(HashMap<Box<[u8]>, CommandSpec, BuildHasherDefault<Fnv>>);

impl CommandTable {
    /// Reads the answer of `COMMAND`. Entries that cannot be read are left out, and so are unknown to clients.
    pub(crate) fn parse(answer: &Value) -> Self {
        let mut table = Self::default();
        for entry in answer.array().unwrap_or_default().iter().take(COMMANDS_MAX) {
            if let Some((name, spec)) = entry.array().and_then(read) {
                table.0.insert(name.into_boxed_slice(), spec);
            }
        }
        table
    }

    /// Finds a command by its name in any case.
    pub(crate) fn find(&self, name: &[u8]) -> Option<&CommandSpec> {
        let mut upper = [0u8; NAME_BYTES_MAX];
        let upper = upper.get_mut(..name.len())?;
        upper.copy_from_slice(name);
        upper.make_ascii_uppercase();
        self.0.get(&*upper)
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

fn read(entry: &[Value]) -> Option<(Vec<u8>, CommandSpec)> {
    let name = entry.first()?.bytes()?.to_ascii_uppercase();
    let number = |at: usize| entry.get(at)?.int().and_then(|number| i32::try_from(number).ok());
    let flag = |wanted: &str| entry.get(2)?.array()?.iter().any(|flag| flag.text() == Some(wanted)).then_some(());
    let readonly = flag("readonly").is_some();
    let Some(keys) = Keys::of(&name).or_else(|| Keys::of_server(entry)) else {
        let kind = Routing::Refused("the proxy does not know where its keys are");
        return Some((name, CommandSpec { arity: number(1)?, readonly, keys: Keys::None, kind }));
    };
    let mut spec = CommandSpec { arity: number(1)?, readonly, keys, kind: Routing::Keyed };
    if let Some((_, kind)) = ROUTES.iter().find(|(own, _)| own.as_bytes() == name) {
        spec.kind = *kind;
        if matches!(name.as_slice(), b"OBJECT" | b"XINFO" | b"MEMORY") {
            spec.readonly = true;
        }
    } else if ["blocking", "pubsub", "admin", "no_multi"].iter().any(|word| flag(word).is_some()) {
        spec.kind =
            Routing::Refused("it is an administrative, blocking or pub/sub command that the proxy does not know");
    } else if keys == Keys::None {
        spec.kind = Routing::Refused("it names no key, and the proxy does not know which server it is meant for");
    }
    Some((name, spec))
}

const ONE_SERVER: &str = "it acts on one server; connect to that server";
const CONNECTION: &str = "it changes the state of a connection, and clients share the proxy's";
const DATABASES: &str = "there is database 0 only";
const MODULES: &str = "modules are an affair of each server; connect to it";

/// Routing rules that the `COMMAND` reply does not provide.
const ROUTES: &[(&str, Routing)] = &[
    ("ACL", Routing::Container(ACL)),
    ("ASKING", Routing::Refused("clients of the proxy need not know of clusters")),
    ("AUTH", Routing::Local(Local::Auth)),
    ("BGREWRITEAOF", Routing::All(Merge::First)),
    ("BGSAVE", Routing::All(Merge::First)),
    ("BLMOVE", Routing::Blocking(Timeout::Last)),
    ("BLMPOP", Routing::Blocking(Timeout::First)),
    ("BLPOP", Routing::Blocking(Timeout::Last)),
    ("BRPOP", Routing::Blocking(Timeout::Last)),
    ("BRPOPLPUSH", Routing::Blocking(Timeout::Last)),
    ("BZMPOP", Routing::Blocking(Timeout::First)),
    ("BZPOPMAX", Routing::Blocking(Timeout::Last)),
    ("BZPOPMIN", Routing::Blocking(Timeout::Last)),
    ("CLIENT", Routing::Local(Local::Client)),
    ("CLUSTER", Routing::Refused("clients of the proxy need not know of clusters")),
    ("COMMAND", Routing::Keyed),
    ("COMMANDLOG", Routing::Keyed),
    ("CONFIG", Routing::Container(CONFIG)),
    ("DBSIZE", Routing::All(Merge::Sum)),
    ("DEBUG", Routing::Refused(ONE_SERVER)),
    ("DEL", Routing::Split(Merge::Sum, 1)),
    ("DISCARD", Routing::Local(Local::Discard)),
    ("ECHO", Routing::Local(Local::Echo)),
    ("EXEC", Routing::Local(Local::Exec)),
    ("EXISTS", Routing::Split(Merge::Sum, 1)),
    ("FAILOVER", Routing::Refused(ONE_SERVER)),
    ("FLUSHALL", Routing::All(Merge::First)),
    ("FLUSHDB", Routing::All(Merge::First)),
    ("FUNCTION", Routing::Container(FUNCTION)),
    ("HELLO", Routing::Local(Local::Hello)),
    ("INFO", Routing::All(Merge::Info)),
    ("KEYS", Routing::All(Merge::Concat)),
    ("LASTSAVE", Routing::Keyed),
    ("LATENCY", Routing::Keyed),
    ("LOLWUT", Routing::Keyed),
    ("MGET", Routing::Split(Merge::Values, 1)),
    ("MIGRATE", Routing::Refused(ONE_SERVER)),
    ("MODULE", Routing::Refused(MODULES)),
    ("MONITOR", Routing::Refused(ONE_SERVER)),
    ("MOVE", Routing::Refused(DATABASES)),
    ("MSET", Routing::Split(Merge::First, 2)),
    ("MSETEX", Routing::Split(Merge::First, 2)),
    ("MULTI", Routing::Local(Local::Multi)),
    ("PFDEBUG", Routing::Refused(ONE_SERVER)),
    ("PFSELFTEST", Routing::Refused(ONE_SERVER)),
    ("PING", Routing::Local(Local::Ping)),
    ("PSUBSCRIBE", Routing::Local(Local::PSubscribe)),
    ("PSYNC", Routing::Refused(ONE_SERVER)),
    ("PUBLISH", Routing::Keyed),
    ("PUBSUB", Routing::Container(PUBSUB)),
    ("PUNSUBSCRIBE", Routing::Local(Local::PUnsubscribe)),
    ("QUIT", Routing::Local(Local::Quit)),
    ("RANDOMKEY", Routing::All(Merge::OneOf)),
    ("READONLY", Routing::Refused("clients of the proxy need not know of clusters")),
    ("READWRITE", Routing::Refused("clients of the proxy need not know of clusters")),
    ("REPLCONF", Routing::Refused(ONE_SERVER)),
    ("REPLICAOF", Routing::Refused(ONE_SERVER)),
    ("RESET", Routing::Local(Local::Reset)),
    ("RESTORE-ASKING", Routing::Refused("clients of the proxy need not know of clusters")),
    ("ROLE", Routing::Keyed),
    ("SAVE", Routing::All(Merge::First)),
    ("SCAN", Routing::Scan),
    ("SCRIPT", Routing::Container(SCRIPT)),
    ("SELECT", Routing::Local(Local::Select)),
    ("SHUTDOWN", Routing::Refused(ONE_SERVER)),
    ("SLAVEOF", Routing::Refused(ONE_SERVER)),
    ("SLOWLOG", Routing::Keyed),
    ("SORT_RO", Routing::Keyed),
    ("SPUBLISH", Routing::Keyed),
    ("SSUBSCRIBE", Routing::Local(Local::SSubscribe)),
    ("SUBSCRIBE", Routing::Local(Local::Subscribe)),
    ("SUNSUBSCRIBE", Routing::Local(Local::SUnsubscribe)),
    ("SWAPDB", Routing::Refused(DATABASES)),
    ("SYNC", Routing::Refused(ONE_SERVER)),
    ("TIME", Routing::Keyed),
    ("TOUCH", Routing::Split(Merge::Sum, 1)),
    ("UNLINK", Routing::Split(Merge::Sum, 1)),
    ("UNSUBSCRIBE", Routing::Local(Local::Unsubscribe)),
    ("UNWATCH", Routing::Local(Local::Unwatch)),
    ("WAIT", Routing::Local(Local::Wait)),
    ("WAITAOF", Routing::Refused(CONNECTION)),
    ("WATCH", Routing::Local(Local::Watch)),
    ("XREAD", Routing::Blocking(Timeout::Block)),
    ("XREADGROUP", Routing::Blocking(Timeout::Block)),
];

const ACL: &[(&str, Routing)] = &[
    ("SETUSER", Routing::All(Merge::First)),
    ("DELUSER", Routing::All(Merge::First)),
    ("LOAD", Routing::All(Merge::First)),
    ("SAVE", Routing::All(Merge::First)),
    ("", Routing::Keyed),
];

const CONFIG: &[(&str, Routing)] = &[
    ("SET", Routing::All(Merge::First)),
    ("RESETSTAT", Routing::All(Merge::First)),
    ("REWRITE", Routing::All(Merge::First)),
    ("", Routing::Keyed),
];

const FUNCTION: &[(&str, Routing)] = &[
    ("LOAD", Routing::All(Merge::First)),
    ("DELETE", Routing::All(Merge::First)),
    ("FLUSH", Routing::All(Merge::First)),
    ("RESTORE", Routing::All(Merge::First)),
    ("KILL", Routing::All(Merge::AnyGood)),
    ("", Routing::Keyed),
];

const PUBSUB: &[(&str, Routing)] = &[
    ("CHANNELS", Routing::All(Merge::Union)),
    ("SHARDCHANNELS", Routing::All(Merge::Union)),
    ("NUMSUB", Routing::All(Merge::SumPairs)),
    ("SHARDNUMSUB", Routing::All(Merge::SumPairs)),
    ("NUMPAT", Routing::All(Merge::Sum)),
    ("", Routing::Keyed),
];

const SCRIPT: &[(&str, Routing)] = &[
    ("LOAD", Routing::All(Merge::First)),
    ("FLUSH", Routing::All(Merge::First)),
    ("EXISTS", Routing::All(Merge::Every)),
    ("KILL", Routing::All(Merge::AnyGood)),
    ("DEBUG", Routing::Refused(CONNECTION)),
    ("", Routing::Keyed),
];

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A server's `COMMAND`, as far as tests need it: name, arity, flag, first, last, step.
    pub(crate) fn table() -> CommandTable {
        let entries: &[(&'static str, i64, &'static str, i64, i64, i64)] = &[
            ("get", 2, "readonly", 1, 1, 1),
            ("set", -3, "write", 1, 1, 1),
            ("mget", -2, "readonly", 1, -1, 1),
            ("mset", -3, "write", 1, -1, 2),
            ("msetnx", -3, "write", 1, -1, 2),
            ("del", -2, "write", 1, -1, 1),
            ("rename", 3, "write", 1, 2, 1),
            ("eval", -3, "noscript", 0, 0, 0),
            ("zunionstore", -4, "write", 1, 1, 1),
            ("xread", -4, "readonly", 0, 0, 0),
            ("sort", -2, "write", 1, 1, 1),
            ("georadius", -6, "write", 1, 1, 1),
            ("blpop", -3, "blocking", 1, -2, 1),
            ("object", -2, "", 0, 0, 0),
            ("script", -2, "", 0, 0, 0),
            ("dbsize", 1, "readonly", 0, 0, 0),
            ("ping", -1, "fast", 0, 0, 0),
            ("scan", -2, "readonly", 0, 0, 0),
            ("monitor", 1, "admin", 0, 0, 0),
            ("mod.read", -2, "readonly", 1, 1, 1),
            ("mod.secret", -2, "admin", 1, 1, 1),
            ("mod.nokey", -2, "readonly", 0, 0, 0),
        ];
        let text = |text: &'static str| Value::Simple(text.into());
        CommandTable::parse(&Value::Array(
            entries
                .iter()
                .map(|(name, arity, flag, first, last, step)| {
                    let mut entry = vec![text(name), Value::Int(*arity), Value::Set(vec![text(flag)])];
                    entry.extend([*first, *last, *step].map(Value::Int));
                    Value::Array(entry)
                })
                .collect(),
        ))
    }

    /// Names are found in any case; what our table says goes before the server's; unknown ones are not there.
    #[test]
    fn finds() {
        let table = table();
        assert_eq!(table.find(b"gEt").unwrap().keys, Keys::Range { first: 1, last: 1, step: 1 });
        assert_eq!(table.find(b"EVAL").unwrap().keys, Keys::Counted { at: 2, step: 1 });
        assert!(table.find(b"nothing").is_none() && table.find(&[b'x'; 200]).is_none());
        assert!(matches!(table.find(b"monitor").unwrap().kind, Routing::Refused(_)));
        assert!(matches!(table.find(b"mod.secret").unwrap().kind, Routing::Refused(_)));
        assert!(matches!(table.find(b"mod.nokey").unwrap().kind, Routing::Refused(_)));
        assert_eq!(table.find(b"mod.read").unwrap().kind, Routing::Keyed);
        let script = table.find(b"script").unwrap();
        assert_eq!(script.kind_for(Some(b"exists")), Routing::All(Merge::Every));
        assert_eq!(script.kind_for(Some(b"help")), Routing::Keyed);
        assert!(script.takes(2) && !script.takes(1) && !table.find(b"get").unwrap().takes(3));
    }

    /// The list can be searched by people: it is in order, without doubles.
    #[test]
    fn in_order() {
        assert!(ROUTES.windows(2).all(|pair| pair[0].0 < pair[1].0));
    }
}
