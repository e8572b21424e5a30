//! The `watches` of Consul's settings: a query, and a handler that gets each new answer. Source: Consul, "Watches".

use crate::registrations::fields::Fields;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use regrow_model::access::is_token;
use regrow_model::spec::protocol::HttpRequest;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const HTTP_TIMEOUT: Duration = Duration::from_secs(10);

/// One watch. It has no `Debug`, because it can hold credentials.
#[derive(Clone, PartialEq)]
pub(crate) struct Watch {
    /// The route, with `?` and its parameters.
    pub(crate) path: String,
    pub(crate) token: Option<String>,
    pub(crate) handler: Handler,
    payload: Payload,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Handler {
    /// A program with its arguments.
    Command(Vec<String>),
    /// A request without its body, and its time limit.
    Http(HttpRequest, Duration),
}

/// The part of an answer that the handler gets.
#[derive(Clone, Copy, PartialEq)]
enum Payload {
    Whole,
    FirstItem,
    NewEvents,
}

impl Watch {
    pub(crate) fn read(mut fields: Fields) -> Result<Watch, String> {
        let (route, payload) = route(&mut fields)?;
        let mut query = form_urlencoded::Serializer::new(String::new());
        if fields.flag("passingonly")? {
            query.append_key_only("passing");
        }
        for (key, parameter) in [("tag", "tag"), ("filter", "filter"), ("name", "name"), ("datacenter", "dc")] {
            let values = fields.take(key).map_or(json!([]), |it| if it.is_array() { it } else { json!([it]) });
            let values: Vec<String> =
                serde_json::from_value(values).map_err(|_| format!("`{key}` must be a string"))?;
            query.extend_pairs(values.iter().map(|value| (parameter, value)));
        }
        let path = format!("/v1/{route}{}", query.finish());
        // One of Consul's would be refused, and the agent needs none to ask itself.
        let token = fields.text("token")?.filter(|token| is_token(token));
        let watch = Watch { path, token, handler: handler(&mut fields)?, payload };
        fields.finish(&["stale"]).map(|()| watch)
    }

    /// The handler's input for an answer; `None`: it is not to run. A missing key is `null`.
    pub(crate) fn input(&self, last: Option<&Value>, answer: &Value) -> Option<Value> {
        (last != Some(answer)).then(|| match self.payload {
            Payload::Whole => answer.clone(),
            Payload::FirstItem => answer[0].clone(),
            Payload::NewEvents => {
                let seen = last.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
                answer.as_array().into_iter().flatten().filter(|event| !seen.contains(event)).cloned().collect()
            }
        })
    }
}

fn route(fields: &mut Fields) -> Result<(String, Payload), String> {
    let kind = fields.text("type")?.unwrap_or_default();
    let mut part = |key| {
        let text = fields.text(key)?.ok_or_else(|| format!("`{key}` is missing"))?;
        Ok::<_, String>(utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string())
    };
    let route = match kind.as_str() {
        "key" => return Ok((format!("kv/{}?", part("key")?), Payload::FirstItem)),
        "event" => return Ok(("event/list?".to_owned(), Payload::NewEvents)),
        "keyprefix" => format!("kv/{}?recurse&", part("prefix")?),
        "services" | "nodes" => format!("catalog/{kind}?"),
        "service" => format!("health/service/{}?", part("service")?),
        "checks" => match part("service") {
            Ok(service) => format!("health/checks/{service}?"),
            Err(_) => format!("health/state/{}?", part("state").as_deref().unwrap_or("any")),
        },
        _ => return Err("`type` must be key, keyprefix, services, nodes, service, checks or event".to_owned()),
    };
    Ok((route, Payload::Whole))
}

fn handler(fields: &mut Fields) -> Result<Handler, String> {
    match fields.text("handler_type")?.as_deref() {
        Some("http") => http_handler(fields.objects(&["http_handler_config"])?.pop().unwrap_or_default()),
        None | Some("script") => match (fields.texts("args")?, fields.text("handler")?) {
            (args, None) if !args.is_empty() => Ok(Handler::Command(args)),
            (args, Some(line)) if args.is_empty() => Ok(Handler::Command(vec!["/bin/sh".into(), "-c".into(), line])),
            _ => Err("it needs either `args` or `handler`".to_owned()),
        },
        Some(_) => Err("`handler_type` must be script or http".to_owned()),
    }
}

fn http_handler(mut fields: Fields) -> Result<Handler, String> {
    let headers: Option<BTreeMap<String, Vec<String>>> = fields.typed("header", "an object of lists of strings")?;
    let request = HttpRequest {
        url: fields.text("path")?.ok_or("`http_handler_config` needs a `path`")?,
        method: fields.text("method")?.unwrap_or_else(|| "POST".to_owned()),
        headers: headers.into_iter().flatten().map(|(name, values)| (name, values.join(", "))).collect(),
        body: String::new(),
        skip_verify: fields.flag("tls_skip_verify")?,
        server_name: None,
        follow_redirects: false,
    };
    let timeout = fields.span("timeout")?.map_or(HTTP_TIMEOUT, |span| span.0);
    fields.finish(&[]).map(|()| Handler::Http(request, timeout))
}
