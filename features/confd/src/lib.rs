//! confd's files, without I/O: its [`Settings`], its template [`Resource`]s, and how its backends name [`keys`].
//!
//! `regrow template run` renders resources with [`Resource::render`], and `regrow import confd` calls [`translate`].
//! Errors are sentences for people. Source: the documentation of confd 0.16.

/// `regrow template` and `regrow import confd`.
pub mod cli;
mod client;
mod decide;

pub use decide::import::{Translation, translate};
pub use decide::resource::Resource;
pub use decide::settings::Settings;
