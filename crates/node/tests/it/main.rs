//! The world against real processes, files, sockets and HAProxy.

mod bench;
mod checks;
mod disk;
mod files;
mod instances;
mod output;
mod protocols;
mod proxy;
mod refusals;
mod requests;
mod stops;
mod telling;
