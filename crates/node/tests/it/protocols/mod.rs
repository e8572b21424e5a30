//! Protocol checks against the real servers.

mod dns;
mod grpc;
mod mysql;
mod postgres;
mod redis;
mod server;
mod udp;
mod wrong_server;
