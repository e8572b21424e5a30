//! `regrow redis backup`.

use regrow_text::{columns, size};
use std::path::PathBuf;
use std::time::Duration;

use crate::backup::{Manifest, Survey, survey, take};
use crate::migrate::progress::Progress;
use crate::migrate::run::Speed;

use super::access::{Access, ServerOrCluster};
use super::failure::{Exit, Failure};
use super::io::Io;

/// Arguments of `backup`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:
  regrow redis backup 10.0.0.1:7001 --to /backup/redis-$(date +%F)

The folder has a file shard-<slots>.rdb for each master, which a redis-server of
the same version can load, and manifest.json, which is written last. A backup
without manifest.json is incomplete.")]
pub struct Args {
    /// A server or a node of the cluster, as HOST:PORT or a redis://, redis-sentinel:// or redis-cluster:// URL
    #[arg(value_name = "NODE")]
    from: ServerOrCluster,
    /// Folder for the backup; it must be empty or not exist yet
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
    /// Number of masters that save snapshots at the same time. Each one forks, and needs extra memory for writes meanwhile
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..=1000))]
    at_once: u32,
    /// Print what would be backed up, without doing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    access: Access,
}

#[derive(serde::Serialize)]
struct Outcome<'a> {
    done: bool,
    folder: &'a PathBuf,
    manifest: Option<&'a Manifest>,
}

/// How often the progress is updated.
const SHOW_EVERY: Duration = Duration::from_millis(500);

pub(super) async fn run(args: Args, io: &mut Io) -> Result<Exit, Failure> {
    let from = args.access.secured(&args.from.0);
    let survey = survey(&from, &args.access.dialer(from.tls)?).await?;
    let json = args.access.json;
    let text = shown(&survey);
    if args.dry_run {
        io.data(json, &Outcome { done: false, folder: &args.to, manifest: None }, || text)?;
        return Ok(Exit::Done);
    }
    io.say(text.trim_end());
    let progress = Progress::new(survey.shards.len());
    let mut speed = Speed::new();
    let taken = {
        let taking = take(&survey, &args.to, args.at_once as usize, &progress);
        tokio::pin!(taking);
        loop {
            tokio::select! {
                taken = &mut taking => break taken,
                () = tokio::time::sleep(SHOW_EVERY) => {
                    let come: u64 = progress.status().feeds.iter().map(|feed| feed.snapshot_bytes).sum();
                    io.over(&format!("{} received, {}/s", size(come), size(speed.of(come) as u64)));
                }
            }
        }
    };
    io.over("");
    let manifest = taken?;
    io.data(json, &Outcome { done: true, folder: &args.to, manifest: Some(&manifest) }, || {
        let mut rows = vec![["FILE", "FROM", "KEYS", "EXPIRING", "BYTES"].map(str::to_owned).to_vec()];
        rows.extend(manifest.shards.iter().map(|shard| {
            let keys: u64 = shard.found.keys.values().sum();
            let expiring = shard.found.expiring.to_string();
            vec![shard.file.clone(), shard.address.clone(), keys.to_string(), expiring, size(shard.found.bytes)]
        }));
        let seconds = manifest.ended_ms.saturating_sub(manifest.began_ms) as f64 / 1000.0;
        let keys: u64 = manifest.keys().values().sum();
        let size = size(manifest.bytes());
        let mut text = columns(&rows)
            + &format!("{} has {keys} keys, {size}, verified, in {seconds:.1} s", args.to.display());
        if let Some((count, key)) = manifest.module_keys() {
            text += &format!(
                "\nwarning: {count} of them, such as \"{key}\", have values of Redis modules, and `regrow redis restore` cannot restore them; \
                 to get them back, start a server that has the module with the file itself"
            );
        }
        text
    })?;
    Ok(Exit::Done)
}

fn shown(survey: &Survey) -> String {
    let mut rows = vec![["MASTER", "VERSION", "SLOTS", "KEYS", "MEMORY"].map(str::to_owned).to_vec()];
    for ((shard, version), (keys, memory)) in survey.shards.iter().zip(&survey.versions).zip(&survey.sizes) {
        let slots = shard.slots.to_string();
        rows.push(vec![shard.address.to_string(), version.clone(), slots, keys.to_string(), size(*memory)]);
    }
    columns(&rows)
}
