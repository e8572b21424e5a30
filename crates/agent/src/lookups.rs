//! Answers the lookups of this node's templates, and asks them again at an interval.

use super::Agent;
use crate::background::{Task, Ticker};
use crate::inbox::Message;
use regrow_control::reconcile::Input;
use regrow_control::template;
use regrow_model::plan::Rule;
use regrow_model::{Kind, lookup};
use regrow_node::lookup::Resolver;
use std::time::{Duration, Instant};

pub(super) fn task(agent: &Agent) -> Task {
    Task::new("lookups", agent.clone(), run).on_change(Duration::from_millis(250))
}

async fn run(agent: Agent, mut ticker: Ticker) {
    let (mut resolver, mut renewed) = (Resolver::default(), Instant::now());
    loop {
        let is_due = !resolver.answers().is_empty() && renewed.elapsed() >= lookup::INTERVAL;
        let wanted = agent.inspect(move |it| {
            let waits = it.held().iter().any(|held| held.object.kind == Kind::Template && held.rule == Rule::After);
            ((is_due || waits).then(|| template::lookups(it.view(), it.node())), !it.view().templates.is_empty())
        });
        let Ok((wanted, has_templates)) = wanted.await else { return };
        ticker.ignore_instances(!has_templates);
        if is_due {
            resolver.expire();
            renewed = Instant::now();
        }
        match resolver.resolve(wanted.unwrap_or_default()).await || is_due {
            true => _ = agent.inbox.send(Message::Input(Input::LookedUp(resolver.answers()))).await,
            false => ticker.tick().await,
        }
    }
}
