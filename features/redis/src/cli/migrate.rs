//! `regrow redis migrate`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use crate::compare::Extent;
use crate::migrate::MigrateError;
use crate::migrate::audit::{Audit, Master, Weight, audit, old_enough};
use crate::migrate::cut_over::{CutOver, CutOverReport};
use crate::migrate::options::Options;
use crate::migrate::progress::Status;
use crate::migrate::reverse::ReverseSetup;
use crate::migrate::run::{self, Migration, MigrationHandle, SourceAndTarget, begun};
use crate::migrate::verify::Comparison;

use regrow_redis_client::url::{BadUrl, Endpoint, Url};
use tokio::sync::watch;

use super::access::{Access, Compare, Confirmation, redacting};
use super::failure::{Exit, Failure};
use super::io::Io;
use super::migrate_back;
use super::migrate_request::{self as request, Request, Response};
use super::migrate_show::{Line, audit_shown, special_shown, verdict_shown};

/// Time between attempts to connect to a server.
const PAUSE: Duration = Duration::from_millis(500);

/// Arguments of `migrate`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Args {
    /// URL of the source: redis://, redis-sentinel:// or redis-cluster://; with TLS rediss://, …
    #[arg(long, value_name = "URL", value_parser = redacting(url))]
    pub(super) from: Url,
    /// URL of the target, which must be empty: redis://, redis-sentinel:// or redis-cluster://; with TLS rediss://, …
    #[arg(long, value_name = "URL", value_parser = redacting(url))]
    pub(super) to: Url,
    /// How to read the source. Use scan if the source refuses replication; then its notify-keyspace-events must be "AE"
    #[arg(long, value_enum, value_name = "WAY", default_value_t = By::Replication)]
    by: By,
    /// Copy and compare the data, then exit. Without this, live writes are copied until the cut-over
    #[arg(long)]
    once: bool,
    /// Only compare source and target, without changes. The exit code is 1 if they differ
    #[arg(long, group = "cut_over_options", conflicts_with = "once")]
    compare: bool,
    /// Pause writes to the source, copy the last ones, switch clients to the target and exit. If a migration is already running, it does this
    #[arg(long, group = "cut_over_options", conflicts_with = "once")]
    cut_over: bool,
    /// Shell command that switches clients to the target during the pause
    #[arg(long, value_name = "COMMAND", requires = "cut_over")]
    switch_with: Option<String>,
    /// Admin socket of the `regrow redis proxy` that clients use. It holds their commands during the pause, and is then switched
    #[arg(long, value_name = "PATH", requires = "cut_over_options", conflicts_with = "switch_with")]
    proxy: Option<PathBuf>,
    /// After the cut-over, copy writes back to the source until --back or --confirm
    #[arg(long, requires = "cut_over", requires = "proxy")]
    way_back: bool,
    /// Switch clients back to the source, after a cut-over with --way-back
    #[arg(long, group = "cut_over_options", conflicts_with = "once", requires = "proxy")]
    pub(super) back: bool,
    /// Stop copying writes back to the source, after a cut-over with --way-back
    #[arg(long, group = "cut_over_options", conflicts_with = "once")]
    pub(super) confirm: bool,
    /// Longest pause of writes in milliseconds. If it is exceeded, the cut-over is cancelled
    #[arg(long, value_name = "MS", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(100..=600_000))]
    pause_max: u64,
    /// Folder for the state of the migration. The same command continues from it
    #[arg(long, value_name = "DIR", default_value = "regrow-migrate")]
    pub(super) state: PathBuf,
    /// Copy database FROM to database TO. Default: only 0=0
    #[arg(long, value_name = "FROM=TO", value_parser = database)]
    db: Vec<(u32, u32)>,
    /// Do not copy this database
    #[arg(long, value_name = "N")]
    leave_db: Vec<u32>,
    /// Maximum number of snapshot keys to copy per second
    #[arg(long, value_name = "KEYS", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Maximum size of live writes that wait on disk, in MiB
    #[arg(long, value_name = "MIB", default_value_t = 16_384, value_parser = clap::value_parser!(u64).range(64..))]
    spool_max: u64,
    /// Stop if a server is unavailable for longer than this, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3600, value_parser = clap::value_parser!(u64).range(1..))]
    patience: u64,
    /// Which keys to compare after copying: all, none, or one key in N as 1/N
    #[arg(long, value_name = "all|1/N|none", default_value = "all")]
    pub(super) verify: Compare,
    /// Maximum difference of expiry times, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 5)]
    pub(super) ttl_tolerance: u64,
    #[command(flatten)]
    pub(super) consent: Confirmation,
    #[command(flatten)]
    pub(super) access: Access,
}

/// How the source is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum By {
    Replication,
    Scan,
}

const EXAMPLES: &str = "\
Examples:
  Check both sides, and print what would be done:
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001 --dry-run
  Copy once, compare all keys, exit:
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001 --once
  From a hosted server that refuses replication:
    regrow redis migrate --by scan --from rediss://cache.example.com --to redis-cluster://10.0.0.1:7001
  Copy live writes, and later cut over from another terminal in the same folder:
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001 --cut-over --switch-with ./switch.sh
  Cut over with the proxy that clients use and keep a way back, then either go back or confirm:
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001 --cut-over --proxy proxy.sock --way-back
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001 --back --proxy proxy.sock
    regrow redis migrate --from redis://10.0.0.9 --to redis-cluster://10.0.0.1:7001 --confirm";

fn url(text: &str) -> Result<Url, String> {
    let url: Url = text.parse().map_err(|error: BadUrl| error.to_string())?;
    if let Endpoint::Server { db, .. } | Endpoint::Sentinel { db, .. } = &url.endpoint
        && *db != 0
    {
        return Err("remove the database from the URL, and use --db FROM=TO".to_owned());
    }
    Ok(url)
}

pub(super) fn database(text: &str) -> Result<(u32, u32), String> {
    let pair = text.split_once('=').and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    pair.ok_or_else(|| "write FROM=TO with two numbers".to_owned())
}

#[derive(serde::Serialize)]
struct Outcome<'a> {
    done: bool,
    audit: &'a Audit,
    keys: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<Status>,
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<Comparison>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cut_over: Option<CutOverReport>,
}

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    if args.way_back && args.by == By::Scan {
        return Err(Failure::Refused {
            why: "--way-back does not work with --by scan".to_owned(),
            hint: "cut over without --way-back, or migrate with --by replication".to_owned(),
        });
    }
    let (from, to) = (args.access.secured(&args.from), args.access.secured(&args.to));
    let dialer = args.access.dialer(from.tls || to.tls)?;
    if let Some(exit) = hand_over(&args, io).await? {
        return Ok(exit);
    }
    let resumed = begun(&args.state, &from.to_string(), &to.to_string())?;
    let options = Options {
        databases: if args.db.is_empty() { BTreeMap::from([(0, 0)]) } else { args.db.iter().copied().collect() },
        left: args.leave_db.clone(),
        rate: args.rate,
        spool_bytes_max: args.spool_max << 20,
        patience: Duration::from_secs(args.patience),
        by_scan: args.by == By::Scan,
        is_compared_once: args.once && args.verify.0 == Some(Extent::All),
        ..Options::default()
    };
    let again = resumed.is_some() && !args.compare && !args.consent.dry_run;
    let wait = if again { options.patience } else { Duration::ZERO };
    let sides = patiently(wait, io, async || SourceAndTarget::open(&from, &to, &dialer).await).await?;
    if args.compare {
        return only_compare(&args, sides, options, io).await;
    }
    if resumed.as_ref().is_some_and(|journal| journal.switching_proxy.is_some()) {
        let mut migration = Migration::open(sides.clone(), &args.state, options.clone(), &unique_id()).await?;
        if migration.crossed().await? {
            if args.consent.dry_run {
                io.say(&format!(
                    "would continue to copy writes back to the source, with the state in {}",
                    args.state.display()
                ));
                return Ok(Exit::Done);
            }
            io.say(&format!(
                "continuing to copy writes back to the source, with the state in {}",
                args.state.display()
            ));
            return migrate_back::run(&args, migration, sides, options, Vec::new(), io).await;
        }
    }
    if args.back || args.confirm {
        return Err(Failure::Refused {
            why: format!("{} has no migration that was cut over with --way-back", args.state.display()),
            hint: "use the same --state, --from and --to as the migration".to_owned(),
        });
    }
    forward(&args, sides, options, resumed.is_some(), io).await
}

/// Retries while a server is unavailable, up to `patience`.
async fn patiently<T>(
    patience: Duration,
    io: &mut Io,
    attempt: impl AsyncFn() -> Result<T, MigrateError>,
) -> Result<T, MigrateError> {
    let (since, mut told) = (Instant::now(), false);
    loop {
        match attempt().await {
            Err(MigrateError::Server(error)) if error.retryable() && since.elapsed() < patience => {
                if !told {
                    io.say(&format!("waiting: {}", regrow_sys::error::with_causes(&error)));
                    told = true;
                }
                tokio::time::sleep(PAUSE).await;
            }
            done => return done,
        }
    }
}

/// From the source to the target.
async fn forward(
    args: &Args,
    sides: SourceAndTarget,
    options: Options,
    resumed: bool,
    io: &mut Io,
) -> Result<Exit, Failure> {
    let (from, to) = (sides.from.clone(), sides.to.clone());
    let wait = if resumed && !args.consent.dry_run { options.patience } else { Duration::ZERO };
    let look = async || Ok(audit(&sides.source, &sides.target, &options, resumed).await?);
    let found = patiently(wait, io, look).await?;
    let keys = found.source.iter().map(keys_of).sum();
    if args.consent.dry_run {
        let outcome = Outcome { done: false, audit: &found, keys, status: None, verdict: None, cut_over: None };
        io.data(args.access.json, &outcome, || audit_shown(&found, &from, &to))?;
        return Ok(if found.blocked() { Exit::Refused } else { Exit::Done });
    }
    io.say(audit_shown(&found, &from, &to).trim_end());
    if found.blocked() {
        let first = found.findings.iter().find(|finding| finding.weight == Weight::Blocker);
        return Err(Failure::Refused {
            why: first.map_or_else(String::new, |finding| finding.text.clone()),
            hint: "nothing was changed; solve the problems marked `blocker`, then try again".to_owned(),
        });
    }
    if resumed {
        io.say(&format!("continuing the migration in {}", args.state.display()));
    } else if !args.consent.yes {
        io.confirm("Migrate?")?;
    }
    let mut migration = Migration::open(sides.clone(), &args.state, options.clone(), &unique_id()).await?;
    migration.start();
    let (hand, crossing) = (migration.handle(), migration.reverse(&unique_id()));
    let progress = migration.progress().clone();
    let work = work(args, hand, crossing, io);
    let worked = tokio::select! {
        worked = migration.beside(work) => worked.map_err(Failure::from),
        _ = tokio::signal::ctrl_c() => Err(Failure::from(MigrateError::Stopped)),
    };
    io.end_line();
    let status = progress.status();
    let mut done = match worked {
        Ok(done) => done,
        Err(error) => {
            migration.stop().await;
            print_how_to_continue(args, io);
            return Err(error);
        }
    };
    if let Some(crossing) = done.crossing.take() {
        migration.halt().await;
        io.say(cut_over_shown(done.cut_over.as_ref()).trim_end());
        let feeds = crossing.into_feeds();
        match migration.crossed().await {
            Ok(true) => return migrate_back::run(args, migration, sides, options, feeds, io).await,
            Ok(false) => {}
            Err(error) => {
                print_how_to_continue(args, io);
                return Err(error.into());
            }
        }
    }
    migration.stop().await;
    let equal = done.verdict.as_ref().is_none_or(Comparison::equal);
    if equal {
        migration.finish().await?;
    }
    let outcome = Outcome {
        done: equal,
        audit: &found,
        keys,
        status: Some(status),
        verdict: done.verdict,
        cut_over: done.cut_over,
    };
    io.data(args.access.json, &outcome, || {
        let mut text = outcome.status.as_ref().map_or_else(String::new, special_shown);
        text += &outcome.verdict.as_ref().map_or_else(String::new, verdict_shown);
        match &outcome.cut_over {
            Some(report) => text += &cut_over_shown(Some(report)),
            None if equal => text += "done: source and target are equal\n",
            None => {
                text +=
                    "not done: source and target differ; nothing was removed, run the same command to compare again\n"
            }
        }
        text
    })?;
    Ok(if equal { Exit::Done } else { Exit::Failed })
}

/// Prints how to continue an interrupted migration.
pub(super) fn print_how_to_continue(args: &Args, io: &mut Io) {
    io.say(&format!("the state is saved in {}: run the same command again to continue", args.state.display()));
}

fn cut_over_shown(report: Option<&CutOverReport>) -> String {
    report.map_or_else(String::new, |report| {
        format!(
            "cut over: writes were paused for {} ms; {} write(s) copied during the pause\n",
            report.paused_ms, report.late_writes
        )
    })
}

fn keys_of(master: &Master) -> u64 {
    master.keys.values().sum()
}

struct Done {
    verdict: Option<Comparison>,
    cut_over: Option<CutOverReport>,
    crossing: Option<ReverseSetup>,
}

/// The steps while the data is being copied.
async fn work(args: &Args, hand: MigrationHandle, crossing: ReverseSetup, io: &mut Io) -> Result<Done, MigrateError> {
    let mut line = Line::new();
    watch(&hand, io, &mut line, hand.caught_up()).await?;
    let asked = if args.once {
        None
    } else if args.cut_over {
        Some(plan(args))
    } else {
        io.say("in sync: live writes are copied as they arrive; to cut over, run the same command with --cut-over; to stop, press Ctrl-C");
        loop {
            match watch(&hand, io, &mut line, request::wait(&args.state)).await? {
                Request::CutOver(plan) => break Some(plan),
                Request::Back(_) | Request::Confirm => {
                    request::answer(&args.state, &Response::refused("there was no cut-over yet"))?;
                }
            }
        }
    };
    let verdict = match args.verify.0 {
        None => None,
        Some(extent) => Some(compare(&hand, extent, args.ttl_tolerance, io).await?),
    };
    let bad = verdict.as_ref().is_some_and(|verdict| !verdict.equal());
    let mut crossing = asked.as_ref().is_some_and(|plan| plan.way_back).then_some(crossing);
    let done = match asked {
        None => Ok(Done { verdict, cut_over: None, crossing: None }),
        Some(_) if bad => Ok(Done { verdict, cut_over: None, crossing: None }),
        Some(plan) => hand
            .cut_over(&plan, args.ttl_tolerance, crossing.as_mut(), &mut |step| io.say(step))
            .await
            .map(|report| Done { verdict, cut_over: Some(report), crossing }),
    };
    if !args.once && !args.cut_over {
        let said = done.as_ref().map_err(|error| regrow_sys::error::with_causes(error));
        let said = said.map(|done| (done.cut_over.as_ref(), done.verdict.as_ref()));
        request::answer(&args.state, &Response::of("cut over", said))?;
    }
    done
}

/// The options of a cut-over, in either direction.
pub(super) fn plan(args: &Args) -> CutOver {
    CutOver {
        pause_max_ms: args.pause_max,
        switch_with: args.switch_with.clone(),
        proxy: args.proxy.clone(),
        way_back: args.way_back,
        linger_ms: 2000,
    }
}

/// Passes a request to the process that runs the migration, if there is one.
async fn hand_over(args: &Args, io: &mut Io) -> Result<Option<Exit>, Failure> {
    let (ask, question) = if args.cut_over {
        (Request::CutOver(plan(args)), "Pause writes to the source and switch clients to the target?")
    } else if args.back {
        (Request::Back(plan(args)), "Pause writes to the target and switch clients back to the source?")
    } else if args.confirm {
        (Request::Confirm, "Stop copying writes back to the source?")
    } else {
        return Ok(None);
    };
    if args.consent.dry_run {
        return Ok(None);
    }
    if !args.consent.yes && request::running(&args.state)? {
        io.confirm(question)?;
    }
    let Some(answer) = request::hand_over(&args.state, &ask).await? else { return Ok(None) };
    io.data(args.access.json, &answer, || answer.text.clone())?;
    Ok(Some(if answer.done { Exit::Done } else { Exit::Failed }))
}

/// Shows progress until `work` is done.
pub(super) async fn watch<T>(
    hand: &MigrationHandle,
    io: &mut Io,
    line: &mut Line,
    work: impl Future<Output = Result<T, MigrateError>>,
) -> Result<T, MigrateError> {
    tokio::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => {
                line.show(&hand.status(), io, true);
                io.end_line();
                return done;
            }
            () = tokio::time::sleep(Line::EVERY) => line.show(&hand.status(), io, false),
        }
    }
}

async fn only_compare(args: &Args, sides: SourceAndTarget, options: Options, io: &mut Io) -> Result<Exit, Failure> {
    old_enough(&sides.source, &sides.target).await?;
    let (mut tell, counts) = counter();
    let extent = args.verify.0.unwrap_or(Extent::All);
    let work = run::compare(sides, options, extent, args.ttl_tolerance, &mut tell);
    let verdict = counted(io, counts, work).await?;
    io.data(args.access.json, &verdict, || verdict_shown(&verdict))?;
    Ok(if verdict.equal() { Exit::Done } else { Exit::Failed })
}

pub(super) async fn compare(
    hand: &MigrationHandle,
    extent: Extent,
    tolerance_ms: u64,
    io: &mut Io,
) -> Result<Comparison, MigrateError> {
    let (mut tell, counts) = counter();
    counted(io, counts, hand.verify(extent, tolerance_ms, &mut tell)).await
}

fn counter() -> (impl FnMut(u64) + Send, watch::Receiver<u64>) {
    let (sender, counts) = watch::channel(0);
    let tell = move |count| {
        let _ = sender.send(count);
    };
    (tell, counts)
}

/// Shows how many keys have been compared while a comparison goes on.
async fn counted(
    io: &mut Io,
    mut counts: watch::Receiver<u64>,
    work: impl Future<Output = Result<Comparison, MigrateError>>,
) -> Result<Comparison, MigrateError> {
    io.say("comparing source and target");
    tokio::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => {
                io.end_line();
                return done;
            }
            () = tokio::time::sleep(Line::EVERY) => {
                let count = *counts.borrow_and_update();
                io.over(&format!("{count} keys compared"));
            }
        }
    }
}

/// A unique ID for this migration, from the time and the process ID.
pub(super) fn unique_id() -> String {
    let now = regrow_sys::clock::since_epoch();
    format!("{:x}{:x}", now.as_nanos(), std::process::id())
}
