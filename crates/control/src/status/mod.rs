//! The cluster at a glance: what `regrow status`, the API and the page show.

mod app;
mod backups;
mod cloud;
mod data_backups;
mod databases;
mod drain;
mod hidden;
pub mod hosts;
mod instances;
mod overview;
mod routes;
mod services;
mod states;
mod store_members;
mod terminal;
mod text;
pub mod usage;
mod worker;

pub use backups::BackupStatus;
pub use drain::{Drained, Effect, drained};
pub use hidden::HIDDEN;
pub use overview::{
    GroupStatus, MemberStatus, NodeStatus, Overall, Status, StoreOutage, TemplateStatus, UnknownRecord, Waiting, status,
};
pub(crate) use overview::{leaving, template_state};
pub use regrow_scheduler::instance::state::InstanceState;
pub use regrow_scheduler::instance::status::InstanceStatus;
pub(crate) use regrow_scheduler::instance::status::instance_state;
pub use services::{EndpointStatus, RegisteredStatus, ServiceStatus};
pub(crate) use services::{registered, services};
pub use states::{MemberState, TemplateState};
pub use store_members::StoreMemberStatus;
pub use text::{render, render_wide, render_with_usage};
pub use worker::of_worker;
