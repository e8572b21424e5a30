//! One request: its parameters, its caller, and how it is answered.

use super::Consul;
use super::error::{Error, Result};
use super::filter::Filter;
use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use regrow_agent::gossip::GossipHandle;

use regrow_api::access::RequestContext;
use regrow_api::mount::{Share, via_worker};
use regrow_control::access::{Access, Asked};
use regrow_model::Kind;
use regrow_model::registry::Id;
use regrow_scheduler::registry::{Catalog, Endpoint, Node, SERVERS};
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;

/// See the module.
pub(super) struct Call {
    pub(super) consul: Arc<Consul>,
    pub(super) context: RequestContext,
    /// `None`: the caller may ask for any amount.
    pub(super) share: Option<Share>,
    /// Whether the caller sees the output of checks, which can quote a program.
    pub(super) shows_output: bool,
    /// The variable end of the path, decoded: a key, a name or an id.
    pub(super) subject: String,
    pub(super) parameters: Vec<(String, String)>,
    /// The node to which the client has sent the request.
    pub(super) node: Id,
}

impl FromRequestParts<Arc<Consul>> for Call {
    type Rejection = Error;
    async fn from_request_parts(parts: &mut Parts, consul: &Arc<Consul>) -> Result<Call> {
        let path = RawPathParams::from_request_parts(parts, consul).await.map_err(|error| error.to_string())?;
        let context: RequestContext =
            parts.extensions.remove().ok_or_else(|| Error::failed("the caller is not known"))?;
        let call = Call {
            consul: consul.clone(),
            share: parts.extensions.remove(),
            shows_output: context.caller().may(&Asked::SomeObjects(Access::Read, Kind::Service)).is_ok(),
            context,
            node: via_worker(&parts.headers).map_or_else(|| consul.registry.node(), |worker| Id::from(&worker)),
            subject: path.iter().next().map(|(_, value)| value.to_owned()).unwrap_or_default(),
            parameters: form_urlencoded::parse(parts.uri.query().unwrap_or("").as_bytes()).into_owned().collect(),
        };
        call.check_datacenter(call.get("dc"))?;
        if call.has("stale") && call.has("consistent") {
            return Err(Error::bad("`stale` and `consistent` exclude each other"));
        }
        Ok(call)
    }
}

impl Call {
    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.parameters.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.all(name).next().is_some()
    }

    /// The value of a parameter, unless it is empty.
    pub(super) fn get<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.all(name).find(|value| !value.is_empty())
    }

    /// A parameter that is true without a value.
    pub(super) fn flag(&self, name: &str) -> Result<bool> {
        match self.all(name).next().map(str::to_ascii_lowercase).as_deref() {
            Some("" | "1" | "t" | "true") => Ok(true),
            None | Some("0" | "f" | "false") => Ok(false),
            Some(_) => Err(Error::bad(format!("`{name}` must be true or false"))),
        }
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>> {
        self.all(name).next().map(str::parse).transpose().map_err(|_| Error::bad(format!("`{name}` must be a number")))
    }

    pub(super) fn id(&self) -> Result<Id> {
        Ok(Id::new(&self.subject)?)
    }

    pub(super) fn datacenter(&self) -> &str {
        &self.consul.dns.datacenter
    }

    pub(super) fn check_datacenter(&self, wanted: Option<&str>) -> Result<()> {
        let own = self.datacenter();
        let other = wanted.filter(|wanted| !self.consul.dns.is_datacenter(wanted));
        other.map_or(Ok(()), |_| Err(Error::failed(format!("No path to datacenter: this is {own} (--datacenter)"))))
    }

    pub(super) fn membership(&self) -> Result<&GossipHandle> {
        self.consul.membership.as_ref().ok_or_else(|| Error::failed("gossip is off (--gossip off)"))
    }

    /// The catalog as it is now. As in Consul, a service that the token is not for seems not to exist.
    pub(super) fn catalog(&self) -> Arc<Catalog> {
        let mut catalog = self.consul.registry.catalogs().borrow().clone();
        if self.is_for_some_services() {
            Arc::make_mut(&mut catalog)
                .services
                .retain(|name| name == SERVERS || self.context.caller().reads(Kind::Service, name));
        }
        catalog
    }

    /// Whether the token names the services that it is for.
    pub(super) fn is_for_some_services(&self) -> bool {
        let caller = self.context.caller();
        caller.scopes().iter().any(|scope| scope.kind == Kind::Service)
            && caller.may(&Asked::Overview(Kind::Service)).is_err()
    }

    /// Whether `node-meta` selects a node. No node belongs to a `peer`.
    pub(super) fn selects_node(&self, node: &Node) -> bool {
        let mut wanted = self.all("node-meta").map(|pair| pair.split_once(':').unwrap_or((pair, "")));
        self.get("peer").is_none() && wanted.all(|(key, value)| node.host.meta.get(key).is_some_and(|own| own == value))
    }

    /// Whether `tag` and `node-meta` select an endpoint.
    pub(super) fn selects(&self, endpoint: &Endpoint) -> bool {
        self.selects_node(&endpoint.node) && self.all("tag").all(|tag| tag.is_empty() || endpoint.has_tag(tag))
    }

    /// The items that `filter` selects.
    pub(super) fn filtered(&self, items: impl Iterator<Item = Value>) -> Result<Vec<Value>> {
        let Some(filter) = self.get("filter") else { return Ok(items.collect()) };
        Ok(Filter::parse(filter).and_then(|filter| filter.select(items)).map_err(|why| format!("`filter`: {why}"))?)
    }

    pub(super) fn body(&self, value: &impl Serialize) -> Bytes {
        let body = match self.has("pretty") {
            true => serde_json::to_string_pretty(value).map(|text| text + "\n"),
            false => serde_json::to_string(value),
        };
        body.expect("values always serialise").into()
    }

    pub(super) fn json(&self, value: impl Serialize) -> Response {
        json(self.body(&value))
    }

    /// A response with the headers of a query.
    pub(super) fn indexed(&self, index: u64, response: impl IntoResponse) -> Response {
        let silence = self.consul.registry.store_silence();
        let consistency = ["consistent", "stale"].into_iter().find(|mode| self.has(mode)).unwrap_or("leader");
        let mut response = response.into_response();
        let headers = response.headers_mut();
        // Clients take 0 for "do not block".
        headers.insert("x-consul-index", index.max(1).into());
        headers.insert("x-consul-knownleader", HeaderValue::from_static(silence.map_or("true", |_| "false")));
        headers.insert("x-consul-lastcontact", (silence.unwrap_or_default().as_secs() * 1000).into());
        headers.insert("x-consul-effective-consistency", HeaderValue::from_static(consistency));
        response
    }
}

/// The body, for a handler that first asks whether the caller may send it.
pub(super) async fn read_body(request: Request) -> Result<Bytes> {
    Bytes::from_request(request, &()).await.map_err(|rejection| Error(rejection.status(), rejection.body_text()))
}

/// A response with a body that is JSON.
pub(super) fn json(body: Bytes) -> Response {
    ([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], body).into_response()
}
