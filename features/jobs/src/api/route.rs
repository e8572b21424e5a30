//! A route of the API of jobs, declared once: the API serves it, and [`super::openapi`] describes it.
//!
//! **Guarantees.** The description of a query, a JSON body and a JSON response comes from the types of the handler, so
//! the compiler checks it. Headers, refusals and the fields of a form are written beside the handler.

use super::http::{Answered, CallerContext, JobsApi, ParsedQuery};
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, FromRequest, Path, RawQuery, Request, State};
use axum::handler::Handler;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use regrow_api::mount::read;
use regrow_api::wire::{Refusal, RefusalKind};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::DeserializeOwned;

/// A method and a path, with their handler.
pub(super) struct Route {
    pub(super) method: Method,
    pub(super) path: &'static str,
    /// A description of the route, for people.
    pub(super) summary: &'static str,
    pub(super) operation: Operation,
    pub(super) handler: MethodRouter<JobsApi>,
}

/// The request and the responses of a route, as OpenAPI describes them.
#[derive(Default)]
pub(super) struct Operation {
    pub(super) query: Option<Shape>,
    pub(super) headers: Vec<Header>,
    pub(super) body: Option<Body>,
    pub(super) answers: Vec<SuccessResponse>,
    /// Further ones than those of every route.
    pub(super) refusals: &'static [RefusalKind],
    /// Whether requests need a signature and no credentials.
    pub(super) is_signed: bool,
}

/// Where a schema comes from.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    /// A type.
    Of(fn(&mut SchemaGenerator) -> Schema),
    /// Names of fields. Each value is text.
    Fields(&'static [&'static str]),
    /// Nothing.
    Empty,
}

/// A header of the request.
pub(super) struct Header {
    pub(super) name: &'static str,
    pub(super) is_required: bool,
    pub(super) what: &'static str,
}

/// The body of the request.
pub(super) struct Body {
    pub(super) kinds: &'static [&'static str],
    pub(super) is_required: bool,
    pub(super) shape: Shape,
}

/// The response to a request that succeeded.
pub(super) struct SuccessResponse {
    pub(super) status: StatusCode,
    /// The media type.
    pub(super) kind: &'static str,
    pub(super) shape: Shape,
}

pub(super) const JSON: &str = "application/json";

impl Route {
    pub(super) fn get<H, Args, Types>(path: &'static str, summary: &'static str, handler: H) -> Route
    where
        H: Handler<Args, JobsApi> + DescribeHandler<Types>,
        Args: 'static,
    {
        Route { method: Method::GET, path, summary, operation: H::operation(), handler: get(handler) }
    }

    pub(super) fn post<H, Args, Types>(path: &'static str, summary: &'static str, handler: H) -> Route
    where
        H: Handler<Args, JobsApi> + DescribeHandler<Types>,
        Args: 'static,
    {
        Route { method: Method::POST, path, summary, operation: H::operation(), handler: post(handler) }
    }

    pub(super) fn refuses(mut self, refusals: &'static [RefusalKind]) -> Route {
        self.operation.refusals = refusals;
        self
    }

    pub(super) fn header(mut self, name: &'static str, is_required: bool, what: &'static str) -> Route {
        self.operation.headers.push(Header { name, is_required, what });
        self
    }

    /// For a handler that reads its body itself.
    pub(super) fn body(mut self, kinds: &'static [&'static str], is_required: bool, shape: Shape) -> Route {
        self.operation.body = Some(Body { kinds, is_required, shape });
        self
    }

    /// For a handler that reads its query itself.
    pub(super) fn query(mut self, shape: Shape) -> Route {
        self.operation.query = Some(shape);
        self
    }

    /// For a handler that makes its response itself.
    pub(super) fn answers(mut self, status: StatusCode, kind: &'static str, shape: Shape) -> Route {
        self.operation.answers.push(SuccessResponse { status, kind, shape });
        self
    }

    pub(super) fn signed(mut self) -> Route {
        self.operation.is_signed = true;
        self
    }

    /// Largest body, bytes.
    pub(super) fn limit(mut self, bytes: usize) -> Route {
        self.handler = self.handler.layer(DefaultBodyLimit::max(bytes));
        self
    }
}

/// A body of JSON.
pub(super) struct JsonBody<T>(pub(super) T);

impl<T: DeserializeOwned> FromRequest<JobsApi> for JsonBody<T> {
    type Rejection = Response;

    async fn from_request(request: Request, api: &JobsApi) -> Result<JsonBody<T>, Response> {
        let body = Bytes::from_request(request, api).await.map_err(IntoResponse::into_response)?;
        read(body).map(JsonBody).map_err(IntoResponse::into_response)
    }
}

/// A body of JSON. Without a body it is the default.
pub(super) struct OptionalJsonBody<T>(pub(super) T);

impl<T: DeserializeOwned + Default> FromRequest<JobsApi> for OptionalJsonBody<T> {
    type Rejection = Response;

    async fn from_request(request: Request, api: &JobsApi) -> Result<OptionalJsonBody<T>, Response> {
        let body = Bytes::from_request(request, api).await.map_err(IntoResponse::into_response)?;
        let sent = if body.is_empty() { Ok(T::default()) } else { read(body) };
        sent.map(OptionalJsonBody).map_err(IntoResponse::into_response)
    }
}

/// Describes a handler by the types of its arguments and of its response.
pub(super) trait DescribeHandler<Types> {
    fn operation() -> Operation;
}

macro_rules! describe_handlers {
    ($($arg:ident),*) => {
        impl<F, Fut, $($arg,)*> DescribeHandler<($($arg,)*)> for F
        where
            F: FnOnce($($arg),*) -> Fut,
            Fut: Future<Output: DescribeResponse>,
            $($arg: DescribeArgument,)*
        {
            fn operation() -> Operation {
                let mut operation = Operation::default();
                $($arg::describe(&mut operation);)*
                Fut::Output::describe(&mut operation);
                operation
            }
        }
    };
}

describe_handlers!();
describe_handlers!(A);
describe_handlers!(A, B);
describe_handlers!(A, B, C);
describe_handlers!(A, B, C, D);
describe_handlers!(A, B, C, D, E);

/// An argument of a handler.
pub(super) trait DescribeArgument {
    fn describe(_: &mut Operation) {}
}

impl<T> DescribeArgument for State<T> {}
impl<T> DescribeArgument for Path<T> {}
impl DescribeArgument for CallerContext {}
impl DescribeArgument for HeaderMap {}
impl DescribeArgument for Bytes {}
impl DescribeArgument for RawQuery {}

impl<Q: JsonSchema> DescribeArgument for ParsedQuery<Q> {
    fn describe(operation: &mut Operation) {
        operation.query = Some(Shape::Of(Q::json_schema));
    }
}

impl<T: JsonSchema> DescribeArgument for JsonBody<T> {
    fn describe(operation: &mut Operation) {
        let shape = Shape::Of(SchemaGenerator::subschema_for::<T>);
        operation.body = Some(Body { kinds: &[JSON], is_required: true, shape });
    }
}

impl<T: JsonSchema> DescribeArgument for OptionalJsonBody<T> {
    fn describe(operation: &mut Operation) {
        let shape = Shape::Of(SchemaGenerator::subschema_for::<T>);
        // A `POST` without the content type of a body is refused.
        operation.body = Some(Body { kinds: &[JSON], is_required: true, shape });
    }
}

/// The response of a handler.
pub(super) trait DescribeResponse {
    fn describe(_: &mut Operation) {}
}

impl DescribeResponse for Result<Response, Refusal> {}

impl<T: JsonSchema> DescribeResponse for Answered<T> {
    fn describe(operation: &mut Operation) {
        let shape = Shape::Of(SchemaGenerator::subschema_for::<T>);
        operation.answers.push(SuccessResponse { status: StatusCode::OK, kind: JSON, shape });
    }
}

impl DescribeResponse for Result<String, Refusal> {
    fn describe(operation: &mut Operation) {
        let shape = Shape::Of(SchemaGenerator::subschema_for::<String>);
        operation.answers.push(SuccessResponse { status: StatusCode::OK, kind: "text/plain", shape });
    }
}
