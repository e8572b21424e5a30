//! What every part that touches the system needs, once: atomic writes, the words for system errors, and the TLS settings of
//! clients.

pub mod error;
pub mod file;
pub mod tls;
