//! The HTTP client for outside services, and TLS for other connections.
//!
//! [`send`] and [`transfer`] follow `https_proxy`, `http_proxy` and `no_proxy`. Checks and the HTTP steps of jobs do not use them: they
//! must reach their endpoint directly, with the exact bytes of their path.

mod client;
mod proxy;
pub mod response;
pub mod retry_after;
pub mod target;
pub mod tls;
pub mod transfer;
mod verifier;

pub use client::{Error, Request, send};
pub use response::Response;
pub use target::{Target, authority};
