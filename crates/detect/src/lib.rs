//! Turns the files of an app into its start command and its build plan. Nothing here reads a disk or runs a program.
//!
//! [`start`] is for a folder without a Procfile or a spec. [`plan`] takes the commands from any of the three, so a spec that
//! was printed from a detected command builds in the same way.
//!
//! To add a language, write a module in `language` with these two functions, and list it there.

mod commands;
mod error;
mod language;
mod launcher;
mod plan;
mod socket_io;
mod source;
pub mod sqlite;
mod start;
#[cfg(test)]
mod tests;
pub mod uploads;
mod version;

pub use commands::Commands;
pub use error::DetectError;
pub use language::{is_workspace_member, may_be_of_app, plan, start};
pub use launcher::{DEBUG_PAGES_MODULE, SEED_FOLDER, generated_files, is_static_site};
pub use plan::{BuildPlan, Declared, InstallInputs, Package, Stage, Step};
pub use socket_io::uses_socket_io;
pub use source::Source;
pub use start::Start;
