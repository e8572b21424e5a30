//! Runs that accompany the lives of instances: submitted when they are wanted, and their ends told to the loop.
//!
//! A run is submitted under a word of the life's own, so that an agent which starts anew finds the one that is there.

use super::cluster;
use regrow_sys::error::with_causes;

use regrow_agent::{Agent, Memo, Ticker};
use regrow_control::job::order::{self, OrderError, RunRequest};
use regrow_model::run::{Order, State};
use regrow_model::{Name, Observation, RunId, Time, View};
use regrow_node::clock::now;
use regrow_queue::{Error, Queue, Submission, tend};
use regrow_scheduler::instance::{Wanted, has_hooks};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Interval between two checks of a hook's run: a boot waits for it.
pub(crate) const POLL: Duration = Duration::from_millis(250);

/// Finds the runs that a node must submit.
pub(crate) type Finder = fn(&View, &Name) -> Vec<Wanted>;

/// Submits the runs that instances wait for, and reports their results.
pub(crate) async fn follow((agent, find): (Agent, Finder), mut ticker: Ticker) {
    let (queue, mut submitted) = (agent.queue(), BTreeMap::<String, RunId>::new());
    let mut any_hook = Memo::new(|view| [view.versions.groups, view.versions.group_status], has_hooks);
    loop {
        ticker.ignore_instances(true);
        while submitted.is_empty() && any_hook.get(&agent).await == Ok(&false) {
            ticker.tick().await;
        }
        ticker.ignore_instances(false);
        let Ok(wanted) = agent.inspect(move |it| find(it.view(), it.node())).await else { return };
        let words: BTreeSet<String> = wanted.iter().map(Wanted::key).collect();
        let (kept, unwanted) = submitted.into_iter().partition(|(word, _)| words.contains(word));
        submitted = kept;
        give_up(&**queue, unwanted).await;
        let is_waiting = !wanted.is_empty();
        for one in wanted {
            let word = one.key();
            let ended = match submitted.get(&word) {
                Some(id) => ended(&**queue, id, &one).await,
                None => match submit(&agent, &**queue, &one).await {
                    Ok(Ok(id)) => {
                        submitted.insert(word, id);
                        Ok(None)
                    }
                    Ok(Err(refused)) => Ok(Some((false, refused))),
                    Err(error) => Err(error),
                },
            };
            match ended {
                Ok(Some((succeeded, why))) => {
                    let Wanted { instance, incarnation, moment, .. } = one;
                    let seen = Observation::Hooked { instance, incarnation, moment, succeeded, why };
                    agent.observe(seen).await;
                }
                Ok(None) => {}
                Err(error) => tracing::debug!(error = with_causes(&error), "cannot read a hook's run from the queue"),
            }
        }
        if is_waiting { ticker.tick_within(POLL).await } else { ticker.tick().await }
    }
}

/// Ends what instances no longer wait for, because their lives have ended or the spec asks for it no more.
async fn give_up(queue: &dyn Queue, unwanted: BTreeMap<String, RunId>) {
    for (word, id) in unwanted {
        // One that has ended stays as it ended, and the time of one that cannot be reached is bounded by its job.
        if let Err(error) = queue.cancel(id, word).await {
            tracing::debug!(error = with_causes(&error), "cannot cancel a hook's run that is no longer needed");
        }
    }
}

/// Accepts the run that is wanted. `Err` inside: a sentence, why it never will be.
async fn submit(agent: &Agent, queue: &dyn Queue, wanted: &Wanted) -> Result<Result<RunId, String>, Error> {
    let request = RunRequest {
        parameters: wanted.parameters.clone(),
        deadline: Some(wanted.until),
        key: Some(wanted.key()),
        ..RunRequest::default()
    };
    let (job, by) = (wanted.job.clone(), format!("hook/{}", wanted.instance));
    let (asked, earlier) = (request.clone(), wanted.earlier.clone());
    let looked = agent.inspect(move |reconciler| {
        let view = reconciler.view();
        let order = match &earlier {
            Some(earlier) => order::order_of(view, &job, earlier, &asked, &by, now()),
            None => order::order(view, &job, &asked, &by, now()),
        };
        (order, cluster::dead(view))
    });
    let (order, dead): (Result<Order, OrderError>, BTreeSet<String>) = match looked.await {
        Ok(looked) => looked,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let order = match order {
        Ok(order) => order,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let at: Time = now();
    let run = tend::waiting(order, at, at, &dead);
    let id = run.id.clone();
    let ids = queue.submit(vec![Submission { run, key: request.key }]).await?;
    Ok(Ok(ids.into_iter().next().unwrap_or(id)))
}

/// How a run has ended, if it has; one that takes too long is cancelled.
async fn ended(queue: &dyn Queue, id: &RunId, wanted: &Wanted) -> Result<Option<(bool, String)>, Error> {
    let Some(run) = queue.get(id.clone()).await? else {
        return Ok(Some((false, format!("run {id} is not known any more"))));
    };
    if run.state.is_final() {
        let why = if run.why.is_empty() { String::new() } else { format!(": {}", run.why) };
        return Ok(Some((run.state == State::Succeeded, format!("run {id} has {}{why}", word(run.state)))));
    }
    if now() > wanted.until {
        queue.cancel(id.clone(), format!("hook/{}, which waits no longer", wanted.instance)).await?;
        return Ok(Some((false, format!("run {id} has not ended in time"))));
    }
    Ok(None)
}

/// A final state behind `has`.
fn word(state: State) -> &'static str {
    match state {
        State::Cancelled => "been cancelled",
        State::Lost => "been lost",
        State::Skipped => "been skipped",
        State::TimedOut => "timed out",
        state => state.as_str(),
    }
}
