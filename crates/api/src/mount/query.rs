//! Reads the query of a request.

use super::usage;
use crate::wire::Refusal;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use serde::de::DeserializeOwned;

/// The fields of a query. A query that does not fit gets a [`Refusal`] as JSON, where axum's extractor responds with plain text.
pub struct Query<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for Query<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Query<T>, Refusal> {
        let parsed =
            axum::extract::Query::try_from_uri(&parts.uri).map_err(|rejection| usage(rejection.body_text()))?;
        Ok(Query(parsed.0))
    }
}
