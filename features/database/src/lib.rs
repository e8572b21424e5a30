//! The databases of apps: PostgreSQL with Patroni and pgBackRest, and Valkey with Sentinel.
//!
//! **Flow.** `control::features::database` turns a database into groups of a release, and [`DatabaseInstaller`] installs their programs.
//! Each instance runs the [`manager`], which configures those programs and starts them. The leader's task and the managers
//! talk through keys in the store (`decide::keys`). `regrow db` runs a further manager in the sandbox of the primary.
//!
//! **Guarantees.** Only Patroni and Sentinel choose a primary. A restore, an import and an upgrade prepare new data beside the
//! old, and switch to it in one transaction. Design: `docs/design/0080-databases.md`.

/// `regrow db`.
pub mod cli;
mod credentials;
mod decide;
mod install;
pub mod manager;
mod store_access;
mod tasks;

pub use install::DatabaseInstaller;

use regrow_agent::{Feature, Setup, Task};

/// Starts the tasks.
pub fn start(setup: &Setup) -> Feature {
    let agent = &setup.agent;
    let own_urls = setup.listeners.etcd_urls.clone();
    let tasks = vec![
        Task::new("databases", agent.clone(), tasks::leader::run).on_leader().on_change(tasks::GAP),
        Task::new("database-store-access", (agent.clone(), own_urls), tasks::store_access::run).on_change(tasks::GAP),
    ];
    Feature { tasks, ..Feature::default() }
}
