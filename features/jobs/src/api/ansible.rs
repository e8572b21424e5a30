//! `/ansible`: the HTTP API of Ansible job servers, for existing clients.
//!
//! | request | fields | response |
//! |---|---|---|
//! | `POST /ansible/role/` | `host`, `role` (several by comma), `env` | the run's id |
//! | `POST /ansible/update-code/` | `tags`, `env` | the run's id |
//! | `GET /ansible/adhoc/` | `host`, `mod`, `args` | the run's id |
//! | `POST /ansible/set_eip/` | `instance_id`, `role`, `env` | the run's id |
//! | `GET /ansible/results/{id}` | | the recap, or `{"status": "in-queue"}`, `waiting`, `failed` |
//!
//! The last slash is optional. Fields are a form or a JSON object. They become parameters of the spec's jobs
//! `ansible-role`, `ansible-update-code`, `ansible-adhoc` and `ansible-set-eip`, as text and unchanged. The job's
//! defaults fill in the others. A field may occur several times: the values of `args` are joined by spaces, those of
//! `role` and `tags` by commas.
//!
//! Without a job `ansible-set-eip`, that request claims an address of a pool (`set_eip`).
//!
//! Results are JSON in every state. A client that asks for `text/plain` gets the state as a bare word, as all clients
//! once did.
//!
//! **Errors.** Unknown fields are refused, and so are other fields that occur twice. 404: the spec has no such job.

use super::form::{self, FORM, cut, is_form};
use super::http::{CallerContext, JobsApi, by, found, run_id};
use super::{Jobs, allowed, set_eip};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use regrow_agent::Agent;
use regrow_api::AgentError;
use regrow_api::mount::{Api, CrossOrigin, Permission, is_json, read, usage};
use regrow_api::openapi::{JSON, Route, Shape};
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_control::access::{Access, Asked};
use regrow_control::job::order::RunRequest;
use regrow_model::limits::PARAMETER_BYTES_MAX;
use regrow_model::run::{Recap, State as RunState};
use regrow_model::{Kind, Name};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Largest form: each of its few fields as large as a parameter may be, with every byte escaped.
const FORM_BYTES_MAX: usize = 1 << 20;

/// A request that starts a job, and the fields that it takes.
#[derive(Clone, Copy)]
struct JobRequest {
    job: &'static str,
    fields: &'static [&'static str],
}

const ROLE: JobRequest = JobRequest { job: "ansible-role", fields: &["host", "role", "env"] };
const UPDATE_CODE: JobRequest = JobRequest { job: "ansible-update-code", fields: &["tags", "env"] };
const ADHOC: JobRequest = JobRequest { job: "ansible-adhoc", fields: &["host", "mod", "args"] };
const SET_EIP: JobRequest = JobRequest { job: "ansible-set-eip", fields: &["instance_id", "role", "env"] };

/// The field with a command line, or a module's arguments: its values are words.
const WORDS: &str = "args";

/// Fields that take several values.
const LISTS: [&str; 2] = ["role", "tags"];

type Fields = BTreeMap<String, Value>;

const PERMISSIONS: &[Permission] = &[
    ("/ansible/results/*", |request| Asked::SomeObjects(request.access(), Kind::Job)),
    // The other requests start runs, by GET too.
    ("/ansible/*", |_| Asked::SomeObjects(Access::Write, Kind::Job)),
];

/// The API for clients of Ansible job servers. Its routes work with and without a slash at the end.
pub fn api(jobs: Arc<dyn Jobs>, pools: Option<Agent>) -> Api {
    let api = Api::new("/ansible", PERMISSIONS).cross_origin(CrossOrigin::ByHeaders);
    let add = |api: Api<JobsApi>, route: Route<JobsApi>| {
        let path = &route.description.path;
        let other_spelling = path.strip_suffix('/').map_or_else(|| format!("{path}/"), str::to_owned);
        api.route(&other_spelling, route.handler.clone()).with(route)
    };
    routes().into_iter().fold(api, add).with_state(JobsApi { pools, ..JobsApi::new(jobs) })
}

fn routes() -> Vec<Route<JobsApi>> {
    let submitted = |path, what, request: JobRequest| {
        let start = async move |State(api): State<JobsApi>, caller: CallerContext, headers: HeaderMap, body: Bytes| {
            start(&api, request, sent(request, &headers, body)?, caller).await
        };
        Route::post(path, what, start).body(&[FORM, JSON], false, Shape::Fields(request.fields))
    };
    let asked = |path, what, request: JobRequest| {
        let start = async move |State(api): State<JobsApi>, caller: CallerContext, RawQuery(query): RawQuery| {
            start(&api, request, form(request, query.unwrap_or_default().as_bytes())?, caller).await
        };
        Route::get(path, what, start).query(Shape::Fields(request.fields))
    };
    let starts = [
        submitted("/ansible/role/", "Starts `ansible-role`, and answers with the run's id.", ROLE),
        submitted("/ansible/update-code/", "Starts `ansible-update-code`, and answers with the run's id.", UPDATE_CODE),
        asked("/ansible/adhoc/", "Starts `ansible-adhoc`, and answers with the run's id.", ADHOC),
        submitted("/ansible/set_eip/", "Starts `ansible-set-eip`, and answers with the run's id.", SET_EIP),
    ];
    let results = Route::get(
        "/ansible/results/{id}",
        "The state of a run, or its recap when it has ended. With `Accept: text/plain` a state is a bare word.",
        results,
    )
    .answers(StatusCode::OK, "text/plain", Shape::Of(words))
    .answers(StatusCode::OK, JSON, Shape::Of(result));
    starts.into_iter().chain([results]).map(|route| route.limit(FORM_BYTES_MAX)).collect()
}

fn words(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"enum": ["in-queue", "waiting", "failed"]})
}

fn result(generator: &mut SchemaGenerator) -> Schema {
    let recap = generator.subschema_for::<BTreeMap<String, Recap>>();
    let status = json_schema!({
        "type": "object",
        "properties": {"status": words(generator)},
        "required": ["status"],
        "additionalProperties": false
    });
    json_schema!({"anyOf": [status, recap]})
}

/// Returns the run's id as plain text, without a newline.
async fn start(
    api: &JobsApi,
    request: JobRequest,
    parameters: Fields,
    caller: CallerContext,
) -> Result<String, Refusal> {
    let job = Name::new(request.job).expect("a name");
    let run = RunRequest { parameters: parameters.clone(), ..RunRequest::default() };
    let run = allowed::request(&caller, &job, run)?;
    let submitted = api.jobs.submit(job, run, by(&caller)).await;
    if let (Err(AgentError::NotFound(_)), Some(agent)) = (&submitted, &api.pools)
        && request.job == SET_EIP.job
        && let Some(id) = set_eip::claim(agent, &parameters).await?
    {
        return Ok(id);
    }
    match submitted {
        Ok(id) => Ok(id.to_string()),
        Err(AgentError::NotFound(_)) => Err(Refusal {
            kind: RefusalKind::NotFound,
            error: format!(
                "there is no job `{}`: add it under `jobs:` in the spec, with the parameters {}; docs/toolbox/jobs.md \
                 has an example to copy{}",
                request.job,
                request.fields.join(", "),
                if request.job == SET_EIP.job { "; or add a pool named ROLE-ENV under `pools:`" } else { "" }
            ),
        }),
        Err(error) => Err(error.into()),
    }
}

fn sent(request: JobRequest, headers: &HeaderMap, body: Bytes) -> Result<Fields, Refusal> {
    if is_json(headers) {
        let mut fields: Fields = read(body)?;
        if let Some(Value::Array(words)) = fields.get(WORDS)
            && let Some(words) = words.iter().map(|word| word.as_str().map(str::to_owned)).collect::<Option<Vec<_>>>()
        {
            fields.insert(WORDS.to_owned(), words.join(" ").into());
        }
        for (field, value) in &fields {
            let bytes = match value {
                Value::String(text) => text.len(),
                Value::Array(items) if items.iter().all(Value::is_string) => {
                    items.iter().filter_map(Value::as_str).map(str::len).sum()
                }
                Value::Number(_) | Value::Bool(_) => 0,
                _ => return Err(usage(format!("the field `{}` is not text", cut(field)))),
            };
            known(request, field, bytes)?;
        }
        return Ok(fields);
    }
    // `curl -X POST` sends neither a type nor a body.
    let unsaid = body.is_empty() && !headers.contains_key(header::CONTENT_TYPE);
    if !unsaid && !is_form(headers) {
        return Err(usage(
            "send a form (content-type: application/x-www-form-urlencoded, as curl -d does) or a JSON object"
                .to_owned(),
        ));
    }
    form(request, &body)
}

fn form(request: JobRequest, text: &[u8]) -> Result<Fields, Refusal> {
    let mut fields = BTreeMap::<String, Vec<String>>::new();
    for (field, value) in form::fields(text)? {
        // As jQuery and PHP name a field that has several values.
        let name = field.trim_suffix("[]");
        // Scripts cut values out of lines such as `env = staging`.
        fields.entry(name.to_owned()).or_default().push(if name == WORDS {
            value
        } else {
            value.trim_matches(' ').to_owned()
        });
    }
    let joined = fields.into_iter().map(|(field, values)| {
        let value = joined(&field, &values)?;
        known(request, &field, value.len())?;
        Ok((field, Value::String(value)))
    });
    joined.collect()
}

/// The values of a field as one text.
fn joined(field: &str, values: &[String]) -> Result<String, Refusal> {
    match values {
        [value] => Ok(value.clone()),
        _ if field == WORDS => Ok(values.join(" ")),
        _ if LISTS.contains(&field) => Ok(values.join(",")),
        _ => Err(usage(format!("the field `{}` occurs twice, but takes one value", cut(field)))),
    }
}

fn known(request: JobRequest, field: &str, bytes: usize) -> Result<(), Refusal> {
    if !request.fields.contains(&field) {
        return Err(usage(format!("there is no field `{}`: there are {}", cut(field), request.fields.join(", "))));
    }
    if bytes > PARAMETER_BYTES_MAX {
        return Err(usage(format!("the field `{field}` has {bytes} bytes; it may have {PARAMETER_BYTES_MAX}")));
    }
    Ok(())
}

async fn results(
    State(api): State<JobsApi>,
    caller: CallerContext,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    let wants_word = accept.contains("text/plain") && !accept.contains(JSON);
    if let Some(agent) = &api.pools
        && caller.caller().reads(Kind::Job, SET_EIP.job)
        && let Some((state, recap)) = set_eip::result(agent, &id).await?
    {
        return Ok(result_of(state, recap, wants_word));
    }
    let run = found(&api, &caller, &run_id(&id)?).await?;
    Ok(result_of(run.state, run.result.map(|result| result.recap).unwrap_or_default(), wants_word))
}

/// A run as these clients expect it. One that failed on some hosts has its recap too.
fn result_of(state: RunState, recap: BTreeMap<String, Recap>, wants_word: bool) -> Response {
    let word = match state {
        RunState::Queued | RunState::Parked => "in-queue",
        RunState::Running => "waiting",
        RunState::Succeeded => return Json(recap).into_response(),
        _ if recap.is_empty() => "failed",
        _ => return Json(recap).into_response(),
    };
    if wants_word { word.into_response() } else { Json(json!({"status": word})).into_response() }
}
