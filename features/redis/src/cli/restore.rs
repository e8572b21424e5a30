//! `regrow redis restore`.

use regrow_text::size;
use std::path::PathBuf;
use std::time::Duration;

use crate::backup::{Checked, Compared, Places, Restore, RestoreProgress, Restored, check};
use crate::migrate::run::Speed;

use super::access::{Access, Compare, Confirmation, ServerOrCluster};
use super::failure::{Exit, Failure};
use super::io::Io;
use super::migrate::database;

/// Arguments of `restore`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  regrow redis restore /backup/redis-2026-11-30 --to 10.0.1.1:7001

The backup of a cluster can be restored to a single server, and the other way
round. Keys that have expired since the backup are skipped and counted.")]
pub struct Args {
    /// Folder with the backup
    #[arg(value_name = "DIR")]
    from: PathBuf,
    /// Target: a server or a node of the cluster, as HOST:PORT or a redis://, redis-sentinel:// or redis-cluster:// URL
    #[arg(long, value_name = "NODE")]
    to: ServerOrCluster,
    /// Allow a target that has keys. Keys that are also in the backup are replaced, others stay
    #[arg(long)]
    replace: bool,
    /// Allow a target that evicts keys when its memory is full, such as a cache
    #[arg(long)]
    allow_eviction: bool,
    /// Restore database FROM to database TO. Default: the same number
    #[arg(long, value_name = "FROM=TO", value_parser = database)]
    db: Vec<(u32, u32)>,
    /// Do not restore this database
    #[arg(long, value_name = "N")]
    leave_db: Vec<u32>,
    /// Skip keys with values of Redis modules, such as vector sets. Without this, a backup that has such keys is refused
    #[arg(long)]
    without_modules: bool,
    /// Which keys to compare afterwards: all, one key in N as 1/N, or none
    #[arg(long, value_name = "all|1/N|none", default_value = "all")]
    verify: Compare,
    /// Give up if a server is unavailable or full for longer than this, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u64).range(0..=604_800))]
    patience: u64,
    #[command(flatten)]
    consent: Confirmation,
    #[command(flatten)]
    access: Access,
}

#[derive(serde::Serialize)]
struct Outcome<'a> {
    done: bool,
    from: &'a str,
    began: &'a str,
    keys: u64,
    restored: Option<Restored>,
    /// Number of keys on the target before and after.
    held_before: u64,
    held: Option<u64>,
    compared: Option<&'a Compared>,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    io.say(&format!("verifying the files in {}", args.from.display()));
    let folder = args.from.clone();
    let backup: Checked =
        tokio::task::spawn_blocking(move || check(&folder)).await.map_err(crate::backup::BackupError::from)??;
    let manifest = backup.manifest.clone();
    let keys: u64 = manifest.keys().values().sum();
    let patience = Duration::from_secs(args.patience);
    let to = args.access.secured(&args.to.0);
    let dialer = args.access.dialer(to.tls)?;
    let places = Places { to: args.db.iter().copied().collect(), left: args.leave_db.clone() };
    let restore = Restore::prepare(backup, &to, &dialer, args.replace, args.without_modules, places, patience).await?;
    if !args.allow_eviction {
        restore.check_keeps_keys()?;
    }
    let total = manifest.bytes();
    let mut text = format!(
        "backup of {}, started {}: {keys} keys, {} in {} file(s), verified\nto {}: {} master(s), {} keys",
        manifest.from,
        manifest.began,
        size(total),
        manifest.shards.len(),
        to,
        restore.masters,
        restore.held
    );
    if restore.held > 0 {
        text += "; keys that are also in the backup are replaced, others stay";
    }
    if let Some(policy) = &restore.evicts {
        text += &format!("\nwarning: the target evicts keys when its memory is full ({policy})");
    }
    for db in &args.leave_db {
        text += &format!("\ndatabase {db} of the backup is skipped: {} keys", manifest.keys().get(db).unwrap_or(&0));
    }
    if let Some((count, key)) = manifest.module_keys() {
        text += &format!("\nwarning: {count} key(s) with values of Redis modules, such as \"{key}\", are skipped");
    }
    let mut outcome = Outcome {
        done: false,
        from: &manifest.from,
        began: &manifest.began,
        keys,
        restored: None,
        held_before: restore.held,
        held: None,
        compared: None,
    };
    let json = args.access.json;
    if args.consent.dry_run {
        io.data(json, &outcome, || text)?;
        return Ok(Exit::Done);
    }
    io.say(&text);
    if !args.consent.yes {
        io.confirm("Restore this backup?")?;
    }
    let mut line = Line::new(total);
    let waits = restore.clone();
    let restored =
        restore.load(&mut |progress| io.over(&line.of("restored", progress, waits.waiting().as_deref()))).await;
    io.over("");
    let restored = restored?;
    let held = restore.held_now().await?;
    let compared = match args.verify.0 {
        None => None,
        Some(extent) => {
            io.say("comparing the target with the files");
            let mut line = Line::new(total);
            let waits = restore.clone();
            let tell = &mut |progress| io.over(&line.of("compared", progress, waits.waiting().as_deref()));
            let compared = restore.compare(extent, tell).await;
            io.over("");
            Some(compared?)
        }
    };
    // If the target had keys before, the number of keys proves nothing.
    let expiring: u64 = manifest.shards.iter().map(|shard| shard.found.expiring).sum();
    let count = restore.held > 0 || (held <= restored.keys && held.saturating_add(expiring) >= restored.keys);
    let equal = compared.as_ref().is_none_or(|compared| compared.different == 0);
    (outcome.done, outcome.restored, outcome.held) = (count && equal, Some(restored), Some(held));
    outcome.compared = compared.as_ref();
    io.data(json, &outcome, || said(restored, held, count, compared.as_ref()))?;
    Ok(if outcome.done { Exit::Done } else { Exit::Failed })
}

/// Maximum number of differences to print; `--json` has all.
const SHOWN_MAX: usize = 20;

fn said(restored: Restored, held: u64, count: bool, compared: Option<&Compared>) -> String {
    let mut text = format!(
        "{} keys restored, {} skipped because they have expired since the backup",
        restored.keys, restored.expired
    );
    if !count {
        text += &format!("\nerror: the target has {held} keys: other clients write to it, or it has evicted some");
    }
    if restored.modules > 0 {
        text += &format!("\n{} skipped because their values belong to Redis modules", restored.modules);
    }
    match compared {
        None => text += &format!("\nnot compared; the target has {held} keys"),
        Some(compared) if compared.different == 0 => {
            text += &format!("\n{} keys compared: values and expiry times are equal", compared.keys);
        }
        Some(compared) => {
            text += &format!("\n{} of {} compared keys differ:", compared.different, compared.keys);
            for found in compared.differences.iter().take(SHOWN_MAX) {
                text += &format!("\n  {} (database {}): {}", found.key, found.db, found.what);
            }
            let more = compared.different.saturating_sub(SHOWN_MAX as u64);
            if more > 0 {
                text += &format!("\n  and {more} more");
            }
        }
    }
    text
}

/// The progress line.
struct Line {
    total: u64,
    keys: Speed,
    bytes: Speed,
}

impl Line {
    fn new(total: u64) -> Self {
        Self { total, keys: Speed::new(), bytes: Speed::new() }
    }

    fn of(&mut self, what: &str, progress: RestoreProgress, waiting: Option<&str>) -> String {
        if let Some(why) = waiting {
            return format!("{} keys {what}; waiting: {why}", progress.keys);
        }
        let (keys, speed) = (self.keys.of(progress.keys), self.bytes.of(progress.bytes));
        let left = self.total.saturating_sub(progress.bytes) as f64 / speed.max(1.0);
        let percent = progress.bytes.saturating_mul(100) / self.total.max(1);
        format!(
            "{percent} %, {} keys {what}, {keys:.0} keys/s, {}/s, {left:.0} s left",
            progress.keys,
            size(speed as u64)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines() {
        let mut line = Line::new(200);
        let progress = RestoreProgress { bytes: 50, keys: 7 };
        assert!(line.of("compared", progress, None).starts_with("25 %, 7 keys compared, 0 keys/s"));
        assert_eq!(line.of("compared", progress, Some("full")), "7 keys compared; waiting: full");
    }
}
