//! The archive and the collector on a real disk.

mod archive;
mod collector;
