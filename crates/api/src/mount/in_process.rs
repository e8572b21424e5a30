//! Lets a handler call the other routes of its agent, in the name of its own caller.
//!
//! Such a call needs the same permission as one over the network, and gets the same line in the audit log. It takes no place in the
//! caller's share, because the outer request holds one.

use super::guard::pass;
use super::{Permissions, RequestLine, usage};
use crate::access::{Caller, RequestContext};
use crate::wire::{BODY_BYTES_MAX, Refusal};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{Method, Request, header};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::codegen::Service;

/// The routes of a listener. It is among the extensions of every request. Cheap to clone.
#[derive(Clone)]
pub struct InProcessApi {
    pub(super) routes: Router,
    pub(super) permissions: Permissions,
}

impl InProcessApi {
    /// Whether the table of permissions admits such a request. Its handler may ask for more.
    pub fn admits(&self, caller: &Caller, method: &Method, path: &str) -> bool {
        let asked = self.permissions.asked(RequestLine { method, path, query: "" });
        asked.is_some_and(|asked| caller.may(&asked).is_ok())
    }

    /// Sends a GET request and returns the JSON response.
    pub async fn get<T: DeserializeOwned>(&self, context: &RequestContext, path: &str) -> Result<T, Refusal> {
        json(self.call(context, Method::GET, path, Body::empty()).await?).await
    }

    /// Sends a POST request with a JSON body and returns the JSON response.
    pub async fn post<T: DeserializeOwned>(
        &self,
        context: &RequestContext,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Refusal> {
        let body = serde_json::to_vec(body).map_err(|error| usage(format!("cannot write JSON: {error}")))?;
        json(self.call(context, Method::POST, path, body.into()).await?).await
    }

    /// Returns the body of a successful response.
    pub async fn call(
        &self,
        context: &RequestContext,
        method: Method,
        path: &str,
        body: Body,
    ) -> Result<Body, Refusal> {
        let request = Request::builder().method(method).uri(path).header(header::CONTENT_TYPE, "application/json");
        let request = request.body(body).map_err(|error| usage(format!("cannot build a request: {error}")))?;
        let mut routes = self.routes.clone();
        let handle = move |request: Request<Body>| async move {
            routes.call(request).await.unwrap_or_else(|never| match never {})
        };
        let response = pass(&self.permissions, context.clone(), request, handle).await?;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        let text = whole(response.into_body()).await?;
        // The extractors of axum refuse with plain text.
        Err(serde_json::from_slice(&text).unwrap_or_else(|_| usage(String::from_utf8_lossy(&text).into_owned())))
    }
}

async fn json<T: DeserializeOwned>(body: Body) -> Result<T, Refusal> {
    serde_json::from_slice(&whole(body).await?).map_err(|error| usage(format!("cannot read the response: {error}")))
}

async fn whole(body: Body) -> Result<Bytes, Refusal> {
    let bytes = axum::body::to_bytes(body, BODY_BYTES_MAX).await;
    bytes.map_err(|error| usage(format!("cannot read the response: {error}")))
}
