//! `regrow redis migrate` after a cut-over with `--way-back`.

use crate::migrate::cut_over::{CutOver, CutOverReport};
use crate::migrate::options::Options;
use crate::migrate::run::{Migration, MigrationHandle, SourceAndTarget};
use crate::migrate::verify::Comparison;
use crate::migrate::{MigrateError, reverse};
use crate::replication::Feed;

use super::failure::{Exit, Failure};
use super::io::Io;
use super::migrate::{Args, compare, plan, print_how_to_continue, unique_id, watch};
use super::migrate_request::{self as request, Request, Response};
use super::migrate_show::{Line, verdict_shown};

#[derive(serde::Serialize)]
struct Outcome {
    done: bool,
    /// Whether clients use the source again; false if the target was confirmed.
    back: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<Comparison>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cut_over: Option<CutOverReport>,
}

/// Copies writes back to the source, until clients are switched back or the target is confirmed. `forward`: the migration that was
/// cut over; its feeds are stopped. `first`: feeds for the way back, if this process did the cut-over.
pub(super) async fn run(
    args: &Args,
    mut forward: Migration,
    sides: SourceAndTarget,
    options: Options,
    first: Vec<Feed>,
    io: &mut Io,
) -> Result<Exit, Failure> {
    let databases = options.databases.iter().map(|(from, to)| (*to, *from)).collect();
    let options = Options { databases, left: Vec::new(), ..options };
    let mut back = Migration::open(sides.swapped(), &reverse::folder(&args.state), options, &unique_id()).await?;
    let hand = back.handle();
    let begun = async {
        back.start_back(first).await?;
        back.beside(forward.leave()).await?;
        let work = work(args, hand, io);
        back.beside(work).await
    };
    let worked = tokio::select! {
        worked = begun => worked.map_err(Failure::from),
        _ = tokio::signal::ctrl_c() => Err(Failure::from(MigrateError::Stopped)),
    };
    io.end_line();
    back.stop().await;
    let (outcome, asked) = match worked {
        Ok(done) => done,
        Err(error) => {
            print_how_to_continue(args, io);
            return Err(error);
        }
    };
    if outcome.done {
        back.finish().await?;
        forward.end()?;
    }
    if asked {
        request::answer(&args.state, &answer(&outcome))?;
    }
    io.data(args.access.json, &outcome, || {
        let verdict = outcome.verdict.as_ref().map_or_else(String::new, verdict_shown);
        verdict + &answer(&outcome).text
    })?;
    Ok(if outcome.done { Exit::Done } else { Exit::Failed })
}

fn answer(outcome: &Outcome) -> Response {
    if outcome.back {
        Response::of("back", Ok((outcome.cut_over.as_ref(), outcome.verdict.as_ref())))
    } else {
        Response {
            done: true,
            paused_ms: None,
            text: "confirmed: writes are no longer copied back to the source".to_owned(),
        }
    }
}

/// Runs until clients are back or the target is confirmed. Also returns whether another process asked for it.
async fn work(args: &Args, hand: MigrationHandle, io: &mut Io) -> Result<(Outcome, bool), MigrateError> {
    let confirmed = Outcome { done: true, back: false, verdict: None, cut_over: None };
    if args.confirm {
        return Ok((confirmed, false));
    }
    let mut line = Line::new();
    watch(&hand, io, &mut line, hand.caught_up()).await?;
    if args.back {
        return Ok((go_back(args, &hand, &plan(args), io).await?, false));
    }
    io.say("writes are now copied back to the source; to switch clients back, run the same command with --back; to stop copying, with --confirm");
    loop {
        match watch(&hand, io, &mut line, request::wait(&args.state)).await? {
            Request::CutOver(_) => {
                let why = "the cut-over was already made: to switch clients back, use --back; to stop copying writes back, use --confirm";
                request::answer(&args.state, &Response::refused(why))?;
            }
            Request::Confirm => return Ok((confirmed, true)),
            Request::Back(plan) => match go_back(args, &hand, &plan, io).await {
                Ok(outcome) => return Ok((outcome, true)),
                Err(error) => {
                    let said = Err(regrow_sys::error::with_causes(&error));
                    request::answer(&args.state, &Response::of("back", said))?;
                    return Err(error);
                }
            },
        }
    }
}

async fn go_back(args: &Args, hand: &MigrationHandle, plan: &CutOver, io: &mut Io) -> Result<Outcome, MigrateError> {
    let verdict = match args.verify.0 {
        None => None,
        Some(extent) => Some(compare(hand, extent, args.ttl_tolerance, io).await?),
    };
    if verdict.as_ref().is_some_and(|verdict| !verdict.equal()) {
        return Ok(Outcome { done: false, back: true, verdict, cut_over: None });
    }
    let report = hand.cut_over(plan, args.ttl_tolerance, None, &mut |step| io.say(step)).await?;
    Ok(Outcome { done: true, back: true, verdict, cut_over: Some(report) })
}
