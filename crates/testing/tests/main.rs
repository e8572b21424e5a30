//! Checks of the repository itself, and of how its tests are skipped.

mod needs;
mod scripts;
mod shell;
mod walls;
