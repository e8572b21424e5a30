//! `regrow doctor`: judges facts about a node and its links to other nodes, and says how to fix what is wrong.
//!
//! Each module has the facts of one subject and a function from them to findings. What cannot be read, or works and
//! could be better, is a note and never a problem.

pub mod clock;
pub mod denials;
mod docker;
mod finding;
pub mod links;
pub mod names;
pub mod node;
pub mod peers;
pub mod resources;
pub mod routine;
#[cfg(test)]
mod tests;

pub use docker::{DockerFacts, docker};

pub use finding::{Finding, Reading, Severity, Unreadable};
