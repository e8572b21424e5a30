//! Reading and applying specs: wrong ones, and those of the guides.

mod bad_input;
mod budget;
mod guides;
