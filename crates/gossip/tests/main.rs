//! The state machine alone, in simulated clusters, and beside a real Serf.

mod decoders;
mod driver;
mod machine;
mod serf;
mod sim;
mod simulations;
