//! Routes that describe themselves, and the OpenAPI document of all of them.
//!
//! **Guarantees.** The description of a query, a JSON body and a JSON response comes from the types of the handler, so the compiler
//! checks it. Headers, streams and the fields of a form are written beside the handler. A test fails for a route without a description.

mod document;
mod handler;
mod route;

pub(crate) use document::document;
pub use handler::{DescribeArgument, DescribeHandler, DescribeResponse, JsonBody};
pub use route::{BYTES, Description, JSON, LINES, Operation, Route, Shape};
