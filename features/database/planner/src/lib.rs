//! The databases of apps, as far as releases and the status need them. `features/database` installs and runs them.
//!
//! **Flow.** `declare` keeps an app's list of databases in its settings. [`attach`] turns that list into ordinary groups of the
//! release, and gives the other groups the URLs. [`detach`] is the opposite, so a release is always changed without them.
//!
//! **Guarantees.** The objects of a database depend on no file and no variable of its app, so a release restarts none. A rollback
//! keeps today's databases. Design: `docs/design/0080-databases.md`.

mod attach;
mod declare;
mod error;
mod objects;
mod problems;
mod request;
mod status;

pub use attach::{attach, check_used, detach};
pub use declare::{change, follow_spec, inherit};
pub use error::DatabaseError;
pub use objects::is_part;
pub use problems::problems;
pub use request::{Registration, Request};
pub use status::{DatabaseInstallation, DatabaseStatus, explained, statuses};
