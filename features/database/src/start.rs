//! The part of this feature that runs in an agent.

use crate::tasks;
use regrow_agent::{Feature, Setup, Task};

/// Starts the tasks.
pub fn start(setup: &Setup) -> Feature {
    let agent = &setup.agent;
    let own_urls = setup.listeners.etcd_urls.clone();
    let tasks = vec![
        Task::new("databases", agent.clone(), tasks::leader::run).on_leader().on_change(tasks::GAP),
        Task::new("database-updates", agent.clone(), tasks::update::run).on_leader().every(tasks::update::PERIOD),
        Task::new("database-store-access", (agent.clone(), own_urls), tasks::store_access::run).on_change(tasks::GAP),
    ];
    Feature { tasks, ..Feature::default() }
}
