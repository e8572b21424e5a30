//! The etcd API, called as its clients call it.

mod etcd;
mod relocate;
