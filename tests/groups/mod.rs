//! Groups of processes on one node: updates, crashes and rollbacks, also under load.

mod faults;
mod web;
