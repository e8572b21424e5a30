//! DNS for the zones `consul` and `regrow`.
//!
//! **Flow.** [`listen`] reads a packet. [`responder`] checks it, asks [`zone`] for the records in the newest catalog, and
//! fits them into the size that the client may get. Other names go to [`forward`], or are refused.
//!
//! **Guarantees.** No query reaches the store, so DNS goes on while the store is down. A source address over UDP can be
//! forged, so an untrusted one gets at most [`AMPLIFICATION_MAX`] times the bytes that it sent, and nothing is
//! forwarded for it.

mod cache;
mod forward;
mod listen;
mod responder;
#[cfg(test)]
mod tests;
mod udp;
mod zone;

pub(crate) use listen::serve;
