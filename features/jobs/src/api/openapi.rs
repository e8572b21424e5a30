//! The routes of jobs as an OpenAPI document, made from the same table as the API.
//!
//! Source: OpenAPI 3.1.0, whose schemas are JSON Schema, draft 2020-12.

use super::route::{Body, JSON, Operation, Route, Shape};
use axum::http::Method;
use regrow_api::wire::{Refusal, RefusalKind};
use regrow_model::{Name, RunId};
use schemars::generate::SchemaSettings;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// The version of the API. It rises when something is removed.
const VERSION: &str = "1";

/// Refusals of every route: by the checks before the handler, and by the queue.
const OF_ALL: [RefusalKind; 2] = [RefusalKind::Usage, RefusalKind::Unavailable];
/// Refusals of every route that is not signed.
const OF_THE_GUARD: [RefusalKind; 2] = [RefusalKind::Unauthenticated, RefusalKind::Denied];

/// Writes the document.
pub(super) fn document(routes: &[Route]) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
    });
    let mut writer = DocumentWriter {
        requests: settings.clone().for_deserialize().into_generator(),
        answers: settings.for_serialize().into_generator(),
    };
    let mut paths = Map::new();
    for route in routes {
        let operation = writer.operation(route);
        paths.entry(route.path).or_insert_with(|| json!({}))[route.method.as_str().to_lowercase()] = operation;
    }
    let refusal = writer.answers.subschema_for::<Refusal>();
    let mut schemas = writer.answers.take_definitions(true);
    schemas.extend(writer.requests.take_definitions(true));
    schemas.sort_keys();
    let content = json!({JSON: {"schema": refusal}});
    let refusals: Map<String, Value> = RefusalKind::ALL
        .into_iter()
        .map(|kind| (format!("{kind:?}"), json!({"description": kind.what(), "content": content})))
        .collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Regrow: jobs",
            "version": VERSION,
            "description": "Jobs, and the durable queue of their runs. Every agent serves it, by default at \
                            http://127.0.0.1:8500; without TLS the URL needs an address or `localhost`.",
        },
        "security": [{"token": []}, {"certificate": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "token": {"type": "http", "scheme": "bearer", "description": "A token that `regrow token create` made."},
                "certificate": {"type": "mutualTLS", "description": "A certificate that the cluster's authority signed."},
            },
            "responses": refusals,
            "schemas": schemas,
        },
    })
}

/// Requests and responses have separate schemas: a field may be optional in a request and always be in a response.
struct DocumentWriter {
    requests: SchemaGenerator,
    answers: SchemaGenerator,
}

impl DocumentWriter {
    fn operation(&mut self, route: &Route) -> Value {
        let described = &route.operation;
        let mut operation = Map::new();
        let words = route.path.split(['/', '{', '}', '.']).filter(|word| !matches!(*word, "" | "api"));
        let id = words.fold(route.method.as_str().to_lowercase(), |id, word| format!("{id}_{word}"));
        let tag = if route.path.starts_with("/ansible/") { "ansible" } else { "jobs" };
        operation.insert("operationId".to_owned(), id.replace('-', "_").into());
        operation.insert("tags".to_owned(), json!([tag]));
        operation.insert("summary".to_owned(), route.summary.into());
        if described.is_signed {
            operation.insert("security".to_owned(), json!([]));
        }
        let parameters = self.parameters(route);
        if !parameters.is_empty() {
            operation.insert("parameters".to_owned(), parameters.into());
        }
        // A `POST` must be JSON, even without any fields.
        let nothing = Body { kinds: &[JSON], is_required: true, shape: Shape::Empty };
        let body = described.body.as_ref().or((route.method == Method::POST).then_some(&nothing));
        if let Some(Body { kinds, is_required, shape }) = body {
            let schema = made(&mut self.requests, *shape);
            let content: Map<String, Value> =
                kinds.iter().map(|kind| ((*kind).to_owned(), json!({"schema": schema}))).collect();
            operation.insert("requestBody".to_owned(), json!({"required": is_required, "content": content}));
        }
        operation.insert("responses".to_owned(), self.responses(described).into());
        operation.into()
    }

    fn parameters(&mut self, route: &Route) -> Vec<Value> {
        let mut parameters = Vec::new();
        for name in route.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}')) {
            let schema = match name {
                "id" => self.requests.subschema_for::<RunId>(),
                _ => self.requests.subschema_for::<Name>(),
            };
            parameters.push(json!({"name": name, "in": "path", "required": true, "schema": schema}));
        }
        let query = route.operation.query.map(|shape| made(&mut self.requests, shape).to_value()).unwrap_or_default();
        let is_required =
            |name: &str| query["required"].as_array().is_some_and(|all| all.iter().any(|one| one == name));
        for (name, schema) in query["properties"].as_object().into_iter().flatten() {
            let mut schema = given(schema);
            let what = schema.as_object_mut().and_then(|schema| schema.remove("description"));
            let mut parameter = json!({"name": name, "in": "query", "required": is_required(name)});
            if let Some(what) = what {
                parameter["description"] = what;
            }
            parameter["schema"] = schema;
            parameters.push(parameter);
        }
        for header in &route.operation.headers {
            let schema = json!({"type": "string"});
            let (name, is_required, what) = (header.name, header.is_required, header.what);
            parameters.push(json!({
                "name": name, "in": "header", "required": is_required, "description": what, "schema": schema,
            }));
        }
        parameters
    }

    fn responses(&mut self, operation: &Operation) -> Map<String, Value> {
        let mut responses = Map::new();
        for answer in &operation.answers {
            let status = answer.status.as_str().to_owned();
            let response = responses.entry(status).or_insert_with(|| json!({"description": "Success."}));
            if !matches!(answer.shape, Shape::Empty) {
                response["content"][answer.kind] = json!({"schema": made(&mut self.answers, answer.shape)});
            }
        }
        let guard = if operation.is_signed { &[][..] } else { &OF_THE_GUARD };
        for kind in OF_ALL.iter().chain(guard).chain(operation.refusals) {
            let shared = json!({"$ref": format!("#/components/responses/{kind:?}")});
            responses.insert(kind.status().as_str().to_owned(), shared);
        }
        if operation.body.is_some() {
            responses.insert("413".to_owned(), json!({"description": "The body is too large."}));
        }
        responses.sort_keys();
        responses
    }
}

fn made(generator: &mut SchemaGenerator, shape: Shape) -> Schema {
    match shape {
        Shape::Of(schema) => schema(generator),
        Shape::Fields(fields) => {
            let properties: Map<String, Value> =
                fields.iter().map(|field| ((*field).to_owned(), json!({"type": "string"}))).collect();
            schemars::json_schema!({"type": "object", "properties": properties, "additionalProperties": false})
        }
        Shape::Empty => schemars::json_schema!({"type": "object", "description": "Nothing: send `{}`."}),
    }
}

/// The schema of a parameter that is present. A query has no null: the parameter is left out instead.
fn given(schema: &Value) -> Value {
    let mut schema = schema.clone();
    let Some(fields) = schema.as_object_mut() else { return schema };
    fields.retain(|name, value| name != "default" || !value.is_null());
    if let Some(Value::Array(types)) = fields.get_mut("type") {
        types.retain(|one| one != "null");
        if let [one] = &types[..] {
            let one = one.clone();
            fields.insert("type".to_owned(), one);
        }
    }
    if let Some(Value::Array(mut all)) = fields.remove("anyOf") {
        all.retain(|one| one["type"] != "null");
        match all.pop() {
            Some(Value::Object(one)) if all.is_empty() => fields.extend(one),
            last => {
                all.extend(last);
                fields.insert("anyOf".to_owned(), all.into());
            }
        }
    }
    schema
}
