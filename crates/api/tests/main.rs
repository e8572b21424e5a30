//! The APIs, called as their clients call them.

mod access;
mod etcd;
mod jobs;
mod relocate;
mod unavailable;
