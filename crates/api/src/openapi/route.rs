//! A route, declared once: an API serves it, and the document describes it.

use super::DescribeHandler;
use axum::extract::DefaultBodyLimit;
use axum::handler::Handler;
use axum::http::{Method, StatusCode};
use axum::routing::{MethodRouter, get, post};
use schemars::{JsonSchema, Schema, SchemaGenerator};

/// The media type of most bodies.
pub const JSON: &str = "application/json";
/// That of a stream with a JSON value on each line.
pub const LINES: &str = "application/x-ndjson";
/// That of a file.
pub const BYTES: &str = "application/octet-stream";

/// A path with its handler and its description. `S`: the state that the handler needs.
pub struct Route<S> {
    /// For the document.
    pub description: Description,
    /// For the router.
    pub handler: MethodRouter<S>,
}

/// All that the document says of a route.
#[derive(Clone)]
pub struct Description {
    /// As axum writes it.
    pub path: String,
    /// Its methods. A typed route has one.
    pub methods: Vec<Method>,
    /// One or two sentences, for people.
    pub(super) summary: &'static str,
    /// Its section of the document. Default: the noun in its path.
    pub(crate) tag: Option<&'static str>,
    /// `None`: its bodies are those of another protocol, or are not promised.
    pub(super) operation: Option<Operation>,
    pub(super) needs_credentials: bool,
    pub(super) is_internal: bool,
}

/// The request and the responses of a route.
#[derive(Clone, Default)]
pub struct Operation {
    pub(super) query: Option<Shape>,
    pub(super) headers: Vec<Header>,
    pub(super) body: Option<Body>,
    pub(super) answers: Vec<SuccessResponse>,
}

/// Where a schema comes from.
#[derive(Clone, Copy)]
pub enum Shape {
    /// A type.
    Of(fn(&mut SchemaGenerator) -> Schema),
    /// Names of fields. Each value is text.
    Fields(&'static [&'static str]),
    /// Any bytes.
    Binary,
    /// Nothing.
    Empty,
}

#[derive(Clone)]
pub(super) struct Header {
    pub(super) name: &'static str,
    pub(super) is_required: bool,
    pub(super) what: &'static str,
}

#[derive(Clone)]
pub(super) struct Body {
    pub(super) kinds: &'static [&'static str],
    pub(super) is_required: bool,
    pub(super) shape: Shape,
}

#[derive(Clone)]
pub(super) struct SuccessResponse {
    pub(super) status: StatusCode,
    /// The media type.
    pub(super) kind: &'static str,
    pub(super) shape: Shape,
}

impl Shape {
    /// The schema of a type.
    pub fn of<T: JsonSchema>() -> Shape {
        Shape::Of(SchemaGenerator::subschema_for::<T>)
    }
}

impl<S: Clone + Send + Sync + 'static> Route<S> {
    /// A `GET` that its handler's types describe.
    pub fn get<H, Args: 'static, Types>(path: &str, summary: &'static str, handler: H) -> Route<S>
    where
        H: Handler<Args, S> + DescribeHandler<Types>,
    {
        Route::untyped(path, summary, &[Method::GET], get(handler)).typed(H::operation())
    }

    /// The same for a `POST`.
    pub fn post<H, Args: 'static, Types>(path: &str, summary: &'static str, handler: H) -> Route<S>
    where
        H: Handler<Args, S> + DescribeHandler<Types>,
    {
        Route::untyped(path, summary, &[Method::POST], post(handler)).typed(H::operation())
    }

    /// A route of another product's protocol, whose own manual describes its bodies.
    pub fn untyped(path: &str, summary: &'static str, methods: &[Method], handler: MethodRouter<S>) -> Route<S> {
        let description = Description {
            path: path.to_owned(),
            methods: methods.to_vec(),
            summary,
            tag: None,
            operation: None,
            needs_credentials: true,
            is_internal: false,
        };
        Route { description, handler }
    }

    /// A route that only agents and Regrow's own commands call.
    pub fn internal(path: &str, summary: &'static str, method: Method, handler: MethodRouter<S>) -> Route<S> {
        let mut route = Route::untyped(path, summary, &[method], handler);
        route.description.is_internal = true;
        route
    }

    /// Describes a header of the request.
    pub fn header(mut self, name: &'static str, is_required: bool, what: &'static str) -> Route<S> {
        self.operation().headers.push(Header { name, is_required, what });
        self
    }

    /// For a handler that reads its body itself.
    pub fn body(mut self, kinds: &'static [&'static str], is_required: bool, shape: Shape) -> Route<S> {
        self.operation().body = Some(Body { kinds, is_required, shape });
        self
    }

    /// For a handler that reads its query itself.
    pub fn query(mut self, shape: Shape) -> Route<S> {
        self.operation().query = Some(shape);
        self
    }

    /// For a handler that makes its response itself.
    pub fn answers(mut self, status: StatusCode, kind: &'static str, shape: Shape) -> Route<S> {
        self.operation().answers.push(SuccessResponse { status, kind, shape });
        self
    }

    /// For a handler that responds with a stream of JSON values, one on each line.
    pub fn answers_lines<T: JsonSchema>(self) -> Route<S> {
        self.answers(StatusCode::OK, LINES, Shape::of::<T>())
    }

    /// For a route that is public, or whose requests have a signature.
    pub fn without_credentials(mut self) -> Route<S> {
        self.description.needs_credentials = false;
        self
    }

    /// Largest body, bytes.
    pub fn limit(mut self, bytes: usize) -> Route<S> {
        self.handler = self.handler.layer(DefaultBodyLimit::max(bytes));
        self
    }

    fn typed(mut self, operation: Operation) -> Route<S> {
        self.description.operation = Some(operation);
        self
    }

    fn operation(&mut self) -> &mut Operation {
        self.description.operation.get_or_insert_default()
    }
}
