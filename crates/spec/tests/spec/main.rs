//! Specs as users write them, good and bad: what `regrow_spec::load` says to them.

mod apps;
mod bounds;
mod guides;
mod mutation;
mod schema;
mod scripts;
mod values;
