//! The part of this feature that runs in an agent.

use crate::{api, tasks};
use regrow_agent::{Feature, Setup, source};

/// Starts the API for joining, and with `--share-keys` the tasks that fetch keys.
pub fn start(setup: &Setup) -> Feature {
    let (agent, retired) = (&setup.agent, tasks::Retired::default());
    Feature {
        tasks: if agent.shares_keys { tasks::all(agent, &retired).into() } else { Vec::new() },
        flush: Some(Box::pin(tasks::erase_master_key(agent.clone(), retired.clone()))),
        apis: vec![api::api(setup, retired)],
        findings: source(agent.clone(), api::findings),
        ..Feature::default()
    }
}
