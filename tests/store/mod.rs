//! The store: its commands, backups, consistency, replication, and moves to and from etcd.

mod backups;
mod check;
mod commands;
mod kv;
mod linearizable;
mod moves;
mod remote;
mod replicated;
