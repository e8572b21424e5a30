//! Describes a handler by the types of its arguments and of its response.

use super::route::{Body, JSON, Operation, Shape, SuccessResponse};
use crate::mount::{Query, read};
use crate::wire::Refusal;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{FromRequest, Path, RawQuery, Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use axum::{Extension, Json};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// A body of JSON. The handler reads it when it has checked what costs less.
pub struct JsonBody<T>(Bytes, PhantomData<fn() -> T>);

/// A handler whose arguments and response can be described.
pub trait DescribeHandler<Types> {
    /// Its request and its response.
    fn operation() -> Operation;
}

/// An argument of a handler.
pub trait DescribeArgument {
    /// Adds the part of the request that it reads. Default: none that a client has to send.
    fn describe(_: &mut Operation) {}
}

/// The response of a handler.
pub trait DescribeResponse {
    /// Adds its successes. Default: none, and its route names them.
    fn describe(_: &mut Operation) {}
}

impl<T: DeserializeOwned> JsonBody<T> {
    /// The error quotes the part that does not fit.
    pub fn read(self) -> Result<T, Refusal> {
        read(self.0)
    }

    /// The same, where an empty body or `null` stands for the default.
    pub fn read_or_default(self) -> Result<T, Refusal>
    where
        T: Default,
    {
        if self.0.is_empty() { Ok(T::default()) } else { read::<Option<T>>(self.0).map(Option::unwrap_or_default) }
    }

    /// For a body with secrets, which no error may quote. `None`: it does not fit.
    pub fn read_secret(self) -> Option<T> {
        serde_json::from_slice(&self.0).ok()
    }
}

impl<T, S: Send + Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = BytesRejection;

    async fn from_request(request: Request, state: &S) -> Result<JsonBody<T>, BytesRejection> {
        Ok(JsonBody(Bytes::from_request(request, state).await?, PhantomData))
    }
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

impl<T> DescribeArgument for State<T> {}
impl<T> DescribeArgument for Path<T> {}
impl<T> DescribeArgument for Extension<T> {}
impl DescribeArgument for HeaderMap {}
impl DescribeArgument for Bytes {}
impl DescribeArgument for RawQuery {}

impl<Q: JsonSchema> DescribeArgument for Query<Q> {
    fn describe(operation: &mut Operation) {
        operation.query = Some(Shape::Of(Q::json_schema));
    }
}

impl<T: JsonSchema> DescribeArgument for JsonBody<T> {
    fn describe(operation: &mut Operation) {
        // It is required also where it may be empty: a `POST` without the content type of a body is refused.
        operation.body = Some(Body { kinds: &[JSON], is_required: true, shape: Shape::of::<T>() });
    }
}

impl DescribeResponse for Response {}
impl DescribeResponse for axum::body::Body {}

impl<R: DescribeResponse, E> DescribeResponse for Result<R, E> {
    fn describe(operation: &mut Operation) {
        R::describe(operation);
    }
}

/// The first part is for the audit log.
impl<Part, R: DescribeResponse> DescribeResponse for (Part, R) {
    fn describe(operation: &mut Operation) {
        R::describe(operation);
    }
}

impl<T: JsonSchema> DescribeResponse for Json<T> {
    fn describe(operation: &mut Operation) {
        operation.answers.push(SuccessResponse { status: StatusCode::OK, kind: JSON, shape: Shape::of::<T>() });
    }
}

impl DescribeResponse for String {
    fn describe(operation: &mut Operation) {
        operation.answers.push(SuccessResponse {
            status: StatusCode::OK,
            kind: "text/plain",
            shape: Shape::of::<String>(),
        });
    }
}

impl DescribeResponse for &str {
    fn describe(operation: &mut Operation) {
        String::describe(operation);
    }
}
