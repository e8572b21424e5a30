//! Requests to an API that takes a bearer token and JSON.

use super::error::ApiError;
use http::StatusCode;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use regrow_http::tls::Tls;
use regrow_http::{Request, Target};
use regrow_text::Secret;
use serde::de::DeserializeOwned;
use serde_json::Value;

const BODY_BYTES_MAX: usize = 1 << 20;

pub(super) struct JsonApi {
    /// Without a final slash.
    url: &'static str,
    token: Secret,
}

impl JsonApi {
    pub(super) fn new(url: &'static str, token: &Secret) -> JsonApi {
        JsonApi { url, token: token.clone() }
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        let body = self.send("GET", path, Vec::new()).await?;
        serde_json::from_slice(&body).map_err(ApiError::failed)
    }

    pub(super) async fn post<T: DeserializeOwned>(&self, path: &str, body: Value) -> Result<T, ApiError> {
        let body = self.send("POST", path, body.to_string().into_bytes()).await?;
        serde_json::from_slice(&body).map_err(ApiError::failed)
    }

    pub(super) async fn delete(&self, path: &str) -> Result<(), ApiError> {
        self.send("DELETE", path, Vec::new()).await.map(drop)
    }

    async fn send(&self, method: &str, path: &str, body: Vec<u8>) -> Result<Vec<u8>, ApiError> {
        let target = Target::url(&format!("{}/{path}", self.url)).map_err(ApiError::Failed)?;
        let bearer = format!("Bearer {}", self.token.expose());
        let bearer = HeaderValue::from_str(&bearer).map_err(|_| ApiError::Unauthorized)?;
        let headers = vec![(AUTHORIZATION, bearer), (CONTENT_TYPE, HeaderValue::from_static("application/json"))];
        let request = Request { target: &target, method, headers, body, tls: Tls::default() };
        let response = regrow_http::send(request, BODY_BYTES_MAX).await.map_err(ApiError::failed)?;
        match StatusCode::from_u16(response.code) {
            Ok(status) if status.is_success() => Ok(response.body),
            Ok(StatusCode::UNAUTHORIZED) => Err(ApiError::Unauthorized),
            Ok(StatusCode::NOT_FOUND) => Err(ApiError::NotFound),
            Ok(StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) => {
                Err(ApiError::Throttled { response: response.summary(), retry_after: response.retry_after })
            }
            _ => Err(ApiError::Failed(response.summary())),
        }
    }
}
