//! A small Redis client, for the toolbox (`regrow-redis`), the queue of jobs (`regrow-queue`) and the `redis` check.
//!
//! [`url`] reads where a data set is, [`connection`] connects to one server, with or without [`tls`], and exchanges commands in the
//! protocol of [`resp`]. [`sentinel`] asks sentinels for a master. Nothing here knows of slots: that is the toolbox's part.
//!
//! [`address`], [`info`], [`resp`] and [`url`] are pure: they use no socket and no clock.

pub mod address;
pub mod connection;
pub mod info;
pub mod resp;
pub mod sentinel;
pub mod tls;
pub mod url;
