//! Reads a spec, and says all that is wrong with it. Pure. The types are in [`regrow_model::spec`].
//!
//! **Flow.** `yaml` makes a tree with positions, [`load`] merges the files, `shape` compares the tree with the schema, and
//! `validate` applies the rules that a schema cannot express. Each reports all that it finds as [`Diagnostic`]s.

pub mod app;
mod copies;
mod diagnostic;
mod load;
mod lookalike;
pub mod names;
mod near;
mod schema;
mod shape;
mod short_forms;
mod surge;
mod tree;
mod validate;
mod yaml;

pub use diagnostic::Diagnostic;
pub use load::{AppSpec, SourceFile, load, load_app, load_as, load_within};
pub use lookalike::doubts;
pub use schema::schema;
pub use validate::is_free_variable;
