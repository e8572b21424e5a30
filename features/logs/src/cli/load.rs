//! `regrow logs load`. The agent has the target's credentials, so all requests go through it.

use crate::ship::{Delivery, Document, Reply, Verdict};
use crate::wire::{LoadRequest, LoadStep};
use regrow_client::connection::Client;
use regrow_client::exit::{Code, Failure, plain, print, say};
use regrow_client::progress::Progress;
use regrow_model::{Digest, Name};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

const LINE_BYTES_MAX: usize = 4 << 20;
const HOLD_EVERY: Duration = Duration::from_secs(2);
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// The load fails when one batch takes so long.
const BATCH_MAX: Duration = Duration::from_secs(300);

type Batches = mpsc::Receiver<Result<Delivery, Failure>>;

struct Load {
    client: Client,
    id: String,
    target: Name,
}

pub(super) async fn run(client: Client, target: Name, files: &[String]) -> Result<(), Failure> {
    for file in files.iter().filter(|file| *file != "-") {
        std::fs::metadata(file).map_err(|error| unreadable(file, &error))?;
    }
    let load = Load { client, id: format!("{}-{}", regrow_client::clock::now().0, std::process::id()), target };
    load.step(LoadStep::Hold).await?;
    let (sending, mut sent) = oneshot::channel::<()>();
    let send = async {
        let _sending = sending;
        tokio::select! {
            result = load.send_all(read_all(files.to_vec())) => result,
            _ = tokio::signal::ctrl_c() => Err(Failure::failed("interrupted: run the same command to load the rest")),
        }
    };
    // It is never cancelled, so no hold can overtake the finish.
    let hold = async {
        while timeout(HOLD_EVERY, &mut sent).await.is_err() {
            // Without a hold, the load is only slower.
            let _ = load.step(LoadStep::Hold).await;
        }
    };
    let (result, ()) = tokio::join!(send, hold);
    let finished = load.step(LoadStep::Finish).await;
    say(match finished {
        Ok(_) => "The settings of the index are restored.",
        Err(_) => "The settings of the index are not restored yet. The cluster's leader keeps trying.",
    });
    result.and(finished.map(drop))
}

impl Load {
    async fn step(&self, step: LoadStep) -> Result<Reply, Failure> {
        let request = LoadRequest { id: self.id.clone(), target: self.target.clone(), step };
        self.client.post("/api/logs/load", &request).await
    }

    async fn send_all(&self, mut batches: Batches) -> Result<(), Failure> {
        let (mut progress, mut accepted, mut refused) = (Progress::new(), 0, 0);
        while let Some(mut delivery) = batches.recv().await.transpose()? {
            let result = self.deliver(&mut delivery).await;
            progress.clear();
            delivery.refused.iter().try_for_each(|line| print(&line.to_line())).and(result)?;
            (accepted, refused) = (accepted + delivery.accepted, refused + delivery.refused.len());
            progress.at(accepted, 0, &format!("{accepted} lines"));
        }
        progress.clear();
        say(format!("Lines loaded: {accepted}."));
        if refused == 0 { Ok(()) } else { Err(Failure::failed(format!("lines refused by the server: {refused}"))) }
    }

    async fn deliver(&self, delivery: &mut Delivery) -> Result<(), Failure> {
        let (began, mut is_reported) = (Instant::now(), false);
        while let Some(documents) = delivery.request() {
            let reply = match self.step(LoadStep::Send(documents.to_vec())).await {
                Err(it) if matches!(it.code, Code::Unreachable | Code::TimedOut) => {
                    Reply::All(Verdict::Retry(it.to_string()))
                }
                reply => reply?,
            };
            let Err(why) = delivery.settle(reply) else { continue };
            let why = plain(why.lines().next().unwrap_or_default());
            if began.elapsed() > BATCH_MAX {
                return Err(Failure::new(Code::Unreachable, why).with_hint("run the same command to load the rest"));
            }
            if !std::mem::replace(&mut is_reported, true) {
                say(format!("regrow: retrying: {why}"));
            }
            sleep(RETRY_EVERY).await;
        }
        Ok(())
    }
}

/// Reads on a thread, one batch ahead.
fn read_all(files: Vec<String>) -> Batches {
    let (sender, batches) = mpsc::channel(1);
    std::thread::spawn(move || {
        let send = |batch| sender.blocking_send(Ok(batch)).map_err(|_| io::ErrorKind::BrokenPipe.into());
        if let Err(failure) = files.iter().try_for_each(|file| read(file, send).map_err(|it| unreadable(file, &it))) {
            let _ = sender.blocking_send(Err(failure));
        }
    });
    batches
}

/// The id of a line is a digest of the file's path and of all its lines so far. A repeated load therefore adds nothing
/// twice, and equal lines stay apart.
fn read(file: &str, send: impl Fn(Delivery) -> io::Result<()>) -> io::Result<()> {
    let (mut input, mut id): (Box<dyn BufRead>, _) = match file {
        "-" => (Box::new(io::stdin().lock()), String::new()),
        _ => (Box::new(BufReader::new(File::open(file)?)), std::path::absolute(file)?.display().to_string()),
    };
    if input.fill_buf()?.iter().take(64).any(|byte| *byte == 0) {
        return Err(io::Error::other("it is not UTF-8 text; if it is compressed, pipe it through zcat and load -"));
    }
    let (mut batch, mut line) = (Delivery::default(), Vec::new());
    while input.by_ref().take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line)? > 0 {
        if line.len() > LINE_BYTES_MAX {
            return Err(io::Error::other(format!("a line has more than {} MiB", LINE_BYTES_MAX >> 20)));
        }
        let body = String::from_utf8_lossy(line.trim_ascii_end()).trim_start_matches('\u{feff}').to_owned();
        line.clear();
        if !body.is_empty() {
            id = Digest::of([id.as_bytes(), body.as_bytes()]).to_string();
            batch.push(Document::new(id.clone(), body));
        }
        if batch.is_full() {
            send(std::mem::take(&mut batch))?;
        }
    }
    send(batch)
}

fn unreadable(file: &str, error: &io::Error) -> Failure {
    Failure::usage(format!("cannot read {file}: {error}"))
}
