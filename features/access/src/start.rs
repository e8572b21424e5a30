//! The part of this feature that runs in an agent.

use crate::api::login::LimitedLogins;
use crate::backend::LoginsApi;
use crate::tokens::Tokens;
use crate::{api, tasks};
use regrow_agent::{Feature, Setup};
use std::sync::Arc;

/// Also returns the logins, for the web page.
pub fn start(setup: &Setup) -> (Feature, Arc<LimitedLogins>) {
    let agent = &setup.agent;
    let tokens = Arc::new(Tokens::new(agent.clone(), setup.guard.clone(), setup.journal().clone()));
    let logins = Arc::new(LoginsApi { agent: agent.clone(), tokens: tokens.clone(), secrets: agent.secrets.clone() });
    let tasks = setup.settings.keys.iter().map(|_| tasks::task(logins.clone())).collect();
    let logins = LimitedLogins::new(logins);
    let apis = vec![api::tokens::api(tokens, agent.clone()), api::login::http::api(logins.clone())];
    (Feature { tasks, apis, ..Feature::default() }, logins)
}
