//! Webhooks: `POST /api/hooks/{job}` starts a run of a job whose spec has `webhook`.
//!
//! **Flow.** The body is signed as GitHub does it: `X-Hub-Signature-256: sha256=` and the HMAC-SHA256 of the body in
//! hexadecimal, with the job's secret as the key. The body is JSON, or a form with the JSON in its field `payload`,
//! which is GitHub's default. The top-level fields of the JSON that are parameters of the job are used as such; all
//! others are ignored. `X-GitHub-Delivery`, or else `Idempotency-Key`, becomes the request's key, so that a repeated
//! delivery starts no second run. GitHub's `ping` starts nothing and gets a 204.
//!
//! **Guarantees.** The body is parsed only after its signature was verified, in constant time. A wrong signature, an
//! unknown job and a job without a webhook get the same response.
//!
//! **Caveats.** The delivery's id is not signed: an attacker who has seen a signed body can send it again with another
//! id until the secret changes. Give jobs with a webhook a concurrency of one, and make them idempotent.
//!
//! Source: GitHub, "Validating webhook deliveries".

use super::Jobs;
use super::form::{self, FORM, is_form};
use super::http::{Answered, JobsApi};
use crate::wire::Accepted;
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use regrow_api::AgentError;
use regrow_api::mount::{Api, CrossOrigin, Permission, is_json, name, read, usage};
use regrow_api::openapi::{JSON, Route, Shape};
use regrow_api::signature::is_hmac;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::Asked;
use regrow_control::job::order::RunRequest;
use regrow_model::Name;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Largest body. It is in memory before its signature is verified. GitHub's are usually some kilobytes.
const BODY_BYTES_MAX: usize = 4 << 20;

/// Longest id of a delivery, bytes. GitHub's have 36.
const DELIVERY_BYTES_MAX: usize = 128;

const PERMISSIONS: &[Permission] = &[("/api/hooks/*", |_| Asked::Signed)];

/// The API of webhooks.
pub fn api(jobs: Arc<dyn Jobs>) -> Api {
    let api = Api::new("/api/hooks", PERMISSIONS).cross_origin(CrossOrigin::Signed);
    api.with(route()).tagged("jobs").with_state(JobsApi::new(jobs))
}

fn route() -> Route<JobsApi> {
    Route::post("/api/hooks/{job}", "Starts a run of a job that has a webhook.", hook)
        .without_credentials()
        .limit(BODY_BYTES_MAX)
        .header("X-Hub-Signature-256", true, "`sha256=` and the HMAC-SHA256 of the body in hexadecimal.")
        .header("X-GitHub-Delivery", false, "The id of the delivery. A repeated one starts no second run.")
        .header("Idempotency-Key", false, "The same for other senders than GitHub.")
        .header("X-GitHub-Event", false, "A `ping` starts nothing.")
        .body(&[JSON, FORM], true, Shape::of::<Fields>())
        .answers(StatusCode::OK, JSON, Shape::of::<Accepted>())
        .answers(StatusCode::NO_CONTENT, JSON, Shape::Empty)
}

/// The fields of a body. Those that are parameters of the job count.
type Fields = BTreeMap<String, Value>;

async fn hook(
    State(api): State<JobsApi>,
    Path(job): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Refusal> {
    let job = signed(&api, &job, &headers, &body).await?;
    if headers.get("x-github-event").is_some_and(|event| event == "ping") {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    let accepted: Answered<Accepted> = accept(&api, job, &headers, body).await;
    Ok(accepted?.into_response())
}

/// The job, if the body is signed for it.
async fn signed(api: &JobsApi, job: &str, headers: &HeaderMap, body: &[u8]) -> Result<Name, Refusal> {
    let job = name(job).ok();
    let secret = match &job {
        None => None,
        Some(job) => match api.jobs.webhook(job.clone()).await {
            Ok(secret) => secret,
            Err(error @ AgentError::Unavailable(_)) => return Err(error.into()),
            Err(error) => {
                tracing::warn!("cannot read the secret of job/{job}'s webhook: {error}");
                None
            }
        },
    };
    let signature = headers.get("x-hub-signature-256").and_then(|value| value.as_bytes().strip_prefix(b"sha256="));
    match (job, is_hmac(secret.as_ref(), body, signature.unwrap_or_default())) {
        (Some(job), true) => Ok(job),
        _ => Err(Refusal {
            kind: RefusalKind::Denied,
            error: "there is no such webhook, or its signature is wrong: send X-Hub-Signature-256: sha256=HEX, the \
                    HMAC-SHA256 of the body with the secret that the job's `webhook` names"
                .to_owned(),
        }),
    }
}

async fn accept(api: &JobsApi, job: Name, headers: &HeaderMap, body: Bytes) -> Answered<Accepted> {
    let fields: Fields = read(payload(headers, body)?)?;
    let known = api.jobs.jobs().await?.remove(&job).map(|job| job.parameters).unwrap_or_default();
    let parameters = fields.into_iter().filter(|(field, _)| known.contains_key(field)).collect();
    let key = delivery(headers)?.map(|delivery| format!("hook/{job}/{delivery}"));
    let request = RunRequest { parameters, key, ..RunRequest::default() };
    let id = api.jobs.submit(job, request, "webhook".to_owned()).await?;
    Ok(Json(Accepted { id }))
}

/// The JSON of a body.
fn payload(headers: &HeaderMap, body: Bytes) -> Result<Bytes, Refusal> {
    if is_json(headers) {
        return Ok(body);
    }
    if !is_form(headers) {
        return Err(usage(format!("send content-type: {JSON}, or {FORM} with the JSON in the field `payload`")));
    }
    let payload = form::fields(&body)?.into_iter().find(|(field, _)| field == "payload");
    payload
        .map(|(_, json)| json.into())
        .ok_or_else(|| usage("the form has no field `payload` with the JSON".to_owned()))
}

fn delivery(headers: &HeaderMap) -> Result<Option<String>, Refusal> {
    let Some(value) = headers.get("x-github-delivery").or_else(|| headers.get("idempotency-key")) else {
        return Ok(None);
    };
    let text = value.to_str().ok().filter(|text| {
        (1..=DELIVERY_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
    });
    let wrong = || usage(format!("the id of the delivery is not 1 to {DELIVERY_BYTES_MAX} letters, digits and signs"));
    Ok(Some(text.ok_or_else(wrong)?.to_owned()))
}
