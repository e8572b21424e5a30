//! Named background tasks: all that runs beside the reconciler's loop.
//!
//! **Flow.** A [`Task`] has a name, runs on every node or on the leader, and says what wakes it. Its body is a loop that waits
//! on its [`Ticker`]. [`Tasks`] starts and stops the body as the leadership and the spec change.
//!
//! **Guarantees.** A body that panics is restarted after a pause. Its last run, its last error and its panics show in
//! `regrow doctor` and in the metrics.
//!
//! **Caveats.** A body is cancelled at any `await`, so what must outlast it belongs in the store.

mod memo;
mod status;
mod supervisor;
mod task;
mod ticker;

pub use memo::Memo;
pub(crate) use status::Statuses;
pub(crate) use supervisor::Tasks;
pub use task::Task;
pub use ticker::Ticker;
