//! Tokens and logins with company accounts.

mod backend;
mod recheck;
mod sessions;
mod tokens;

use crate::{Feature, Setup};
use backend::LoginsApi;
use regrow_api::login::LimitedLogins;
use std::sync::Arc;
use tokens::Tokens;

/// Also returns the logins, for the web page.
pub fn start(setup: &Setup) -> (Feature, Arc<LimitedLogins>) {
    let agent = &setup.agent;
    let tokens = Arc::new(Tokens::new(agent.store.clone(), setup.guard.clone(), setup.journal().clone()));
    let logins = Arc::new(LoginsApi { agent: agent.clone(), tokens: tokens.clone(), secrets: agent.secrets.clone() });
    let tasks = setup.settings.keys.iter().map(|_| recheck::task(logins.clone())).collect();
    let logins = LimitedLogins::new(logins);
    let apis = vec![
        regrow_api::access::tokens::api(tokens, Arc::new(agent.clone())),
        regrow_api::login::http::api(logins.clone()),
    ];
    (Feature { tasks, apis, ..Feature::default() }, logins)
}
