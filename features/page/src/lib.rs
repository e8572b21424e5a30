//! The web page, the tunnel of `regrow ui`, and scripts that answer as pages.

#[cfg(feature = "agent")]
pub mod api;
pub mod cli;
#[cfg(feature = "agent")]
mod dashboard;
#[cfg(feature = "agent")]
mod output;
mod random;
#[cfg(feature = "agent")]
pub mod scripts;
#[cfg(feature = "agent")]
mod start;

#[cfg(feature = "agent")]
pub use start::start;
