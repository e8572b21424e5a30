//! Groups of cloud machines: kept at a target, on spot where there is some, and replaced before they are taken away.
//!
//! ```text
//!   GroupView ──► Controller::decide ──► Update ──► the store
//!                    ▲                                 │ the committed state
//!       Controller::answered ◄── the cloud ◄── Controller::calls
//! ```
//!
//! Flow of a round: take in the spec (`round`), the cloud's replies (`observe`) and the load (`scaling`); move each machine on
//! (`lifecycle`); then `retire` what is too much and `launch` what is missing, in the pools that `placement` chooses by `zones` and prices.
//! [`plan`] does what that means for nodes.
//!
//! Guarantees: calls follow only from committed state, and each can be repeated. A launch has its name as its client
//! token, and a refused one is never sent again. A machine that serves is retired only when enough others serve, or when
//! EC2 is about to take it. A machine with data is never retired. Instances that the state does not know are not touched.
//!
//! Caveats: a machine that is lost without a notice is missing until its replacement has booted, unless there is a `spare`.

mod calls;
mod capacity;
mod cloud;
mod cloud_view;
mod controller;
mod cost;
mod group_view;
mod launch;
mod lifecycle;
mod nodes;
mod observe;
mod pending;
mod placement;
mod pool_history;
mod request;
mod retire;
mod round;
mod scaling;
mod status;
mod user_data;
mod zones;

pub use cloud::{
    BootJob, Call, CloudError, CloudErrorKind, Instance, InstanceState, InstanceStatus, QueueMessage, Reply,
    TargetHealth, hook_parameters,
};
pub use controller::Controller;
pub use group_view::GroupView;
pub use nodes::{NodeFacts, NodeState, plan, watches_notices};
pub use request::{MachineError, Request, Update};
pub use status::{LaunchSource, MachineGroupStatus, MachineState, MachineStatus, statuses};
pub use user_data::user_data;
