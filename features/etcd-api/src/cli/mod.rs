//! `regrow kv` and `regrow store`.

pub mod kv;
pub mod store;
