//! Checks of the repository itself, and of how its tests are run and skipped.

mod needs;
mod runner;
mod scripts;
mod shell;
mod walls;
