//! The decisions about cloud [`machines`] and about each [`pool`] of addresses. Pure.

pub mod machines;
pub mod pool;
mod problems;

pub use problems::problems;
