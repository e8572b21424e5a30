//! Gossip between real agents and with Serf, and the members' records in the store.

mod flood;
mod membership;
mod serf;
