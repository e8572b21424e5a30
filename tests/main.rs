//! Tests of the real binary, one module for each subject.
//!
//! This crate does not depend on the product, except for the store's client, so an edit there does not compile it again.
//! `cargo nextest` builds the binary before the first of these tests: see `.config/nextest.toml`.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "seeds, logs and figures explain a failed test")]

mod access;
mod ansible;
mod apps;
mod backups;
mod bad_input;
mod chat;
mod check;
mod cluster;
mod cluster_guide;
mod confd;
mod data;
mod delivery;
mod deploy;
mod docker;
mod doctor;
mod ec2;
mod etcd2;
mod etcd3;
mod etcd3_snapshot;
mod etcd_clients;
mod exec;
mod expensive;
mod faults;
mod five_hosts;
mod gossip;
mod gossip_flood;
mod guide_specs;
mod inventory;
mod jobs;
mod jobs_bounds;
mod jobs_guide;
mod jobs_kill;
mod jobs_move;
mod keys;
mod kv;
mod local_users;
mod log_archive;
mod logs;
mod membership;
mod metrics;
mod network;
mod package;
mod page;
mod proxy;
mod redis_launch;
mod registry;
mod released;
mod replicated;
mod routes;
mod scale;
mod secrets;
mod store_cli;
mod store_linear;
mod store_move;
mod store_remote;
mod support;
mod templates;
mod web;
mod workers;
