//! The agent itself: `regrow doctor`, its metrics, and its cost when it is idle or gets expensive requests.

mod doctor;
mod expensive_requests;
mod idle_cost;
mod metrics;
