//! A client for Slack: the Web API for messages, and Socket Mode for commands.

mod message;
mod socket;
mod web_api;

pub use message::Message;
pub use socket::Socket;
pub use web_api::{Post, WebApi};
