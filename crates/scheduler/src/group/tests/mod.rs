//! The group planner in a small world.

mod canary;
mod change;
mod heal;
mod once;
mod place;
mod property;
mod roles;
mod route;
mod sick;
mod size;
mod trial;
