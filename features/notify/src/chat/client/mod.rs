//! A client for Slack: the Web API for messages, and Socket Mode for commands.

mod message;
mod socket;
mod web_api;

pub(crate) use message::Message;
pub(crate) use socket::Socket;
pub(crate) use web_api::{Post, WebApi};
