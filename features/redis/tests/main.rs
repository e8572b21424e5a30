//! The toolbox and the proxy with real servers.

mod backup;
mod cluster;
mod drill;
mod keys;
mod migrate;
mod migrate_all;
mod migrate_old;
mod migrate_resume;
mod migrate_scan;
mod newest;
mod proxy;
mod proxy_program;
mod redis_py;
mod replication;
mod snapshot;
mod tls;
mod upgrade;
mod way_back;
mod world;
