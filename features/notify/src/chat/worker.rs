//! Answers the stored requests, including those that an earlier leader has left.

use super::Bot;
use super::inbox::{Pending, REQUESTS};
use crate::client::Attempt;
use regrow_agent::Ticker;
use regrow_agent::json_key::{self, JsonKey};
use regrow_agent::task::TaskSet;
use regrow_store::{Error, WatchRequest};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Most requests that are answered at a time. One that follows a run counts until the run ends.
const TASKS_MAX: usize = 256;
/// The wait after an error of the store.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A task for each request, which returns the request's id.
#[derive(Default)]
struct Tasks {
    running: TaskSet<String>,
    ids: BTreeSet<String>,
}

pub(super) async fn run(bot: &Arc<Bot>, mut ticker: Ticker) {
    let mut tasks = Tasks::default();
    loop {
        if let Some(error) = ticker.report(&dispatch(bot, &mut tasks, &ticker).await) {
            tracing::debug!("cannot read the commands from chat: {error}");
        }
        ticker.tick_within(RETRY_AFTER).await;
    }
}

/// Returns when the watch ends.
async fn dispatch(bot: &Arc<Bot>, tasks: &mut Tasks, ticker: &Ticker) -> Result<(), Error> {
    let mut watch = bot.api.store.watch(WatchRequest::prefix(REQUESTS)).await?;
    ticker.report(&Ok::<_, Error>(()));
    loop {
        ticker.ran();
        for id in json_key::list(&*bot.api.store, REQUESTS).await? {
            if tasks.ids.len() < TASKS_MAX && tasks.ids.insert(id.clone()) {
                let bot = bot.clone();
                tasks.running.spawn(async move {
                    if answer(&bot, &id).await.is_err() {
                        sleep(RETRY_AFTER).await;
                    }
                    id
                });
            }
        }
        tokio::select! {
            item = watch.next() => if item.transpose()?.is_none() { return Ok(()) },
            Some(Ok(id)) = tasks.running.join_next() => { tasks.ids.remove(&id); }
        }
    }
}

async fn answer(bot: &Arc<Bot>, id: &str) -> Result<(), Error> {
    let (mut key, pending) = JsonKey::read(&bot.api.store, format!("{REQUESTS}{id}")).await?;
    match pending {
        Some(Pending { request, reply: None }) => {
            let reply = bot.execute(&request).await;
            let decided = Pending { request: request.clone(), reply: Some(reply.clone()) };
            loop {
                match key.write(&decided).await {
                    Ok(true) => break,
                    Ok(false) => return Ok(()),
                    // Only the write is repeated, not the command.
                    Err(_) => sleep(RETRY_AFTER).await,
                }
            }
            bot.reply(&request, reply, Attempt::First).await;
        }
        Some(Pending { request, reply: Some(reply) }) => bot.reply(&request, reply, Attempt::Repeated).await,
        None => {}
    }
    key.delete().await.map(drop)
}
