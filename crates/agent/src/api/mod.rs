//! The core's routes. Each module has the types that travel, and a function that returns its [`Api`](regrow_api::mount::Api).

pub mod app_access;
pub(crate) mod certificates;
pub mod cluster;
pub mod data;
pub mod docker;
pub mod doctor;
pub mod membership;
pub mod metrics;
pub mod pools;
pub mod secrets;
