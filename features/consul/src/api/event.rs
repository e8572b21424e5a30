//! `/v1/event`: the user events of gossip.
//!
//! An event without filters is a plain one, which event handlers get too. One with filters has [`FILTERED`] before its
//! name, and the filters as a line of JSON before its payload.

use super::call::Call;
use super::error::{Error, Result};
use super::wire;
use crate::registry::RegistryApi;
use regrow_agent::api::membership::TimedEvent;

use axum::body::Bytes;
use base64::{Engine, prelude::BASE64_STANDARD};
use regex::Regex;
use regrow_gossip::{Event, Input};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::broadcast::{Receiver, error::RecvError};
use tokio::sync::watch;

/// Events that an agent remembers, as in Consul.
const KEPT: usize = 256;

const FILTERED: &str = "consul:event:";

/// The last user events for this node. Cheap to clone.
#[derive(Clone, Default)]
pub struct Events(watch::Sender<VecDeque<UserEvent>>);

struct UserEvent {
    id: [u8; 16],
    name: String,
    payload: Vec<u8>,
    /// Patterns for the node, a service on it, and a tag of that service.
    filters: [String; 3],
    ltime: u64,
}

impl Events {
    /// Remembers the events of gossip, until it ends.
    pub async fn follow(self, mut gossip: Receiver<Arc<TimedEvent>>, registry: Arc<RegistryApi>) {
        loop {
            let event = match gossip.recv().await {
                Ok(timed) => UserEvent::of(&timed.event),
                Err(RecvError::Lagged(_)) => None,
                Err(RecvError::Closed) => return,
            };
            if let Some(event) = event {
                self.remember(event, &registry);
            }
        }
    }

    fn remember(&self, event: UserEvent, registry: &RegistryApi) {
        let is_ours = event.is_for(registry);
        self.0.send_if_modified(|all| {
            let is_new = is_ours && all.iter().all(|known| known.id != event.id);
            all.extend(is_new.then_some(event));
            all.drain(..all.len().saturating_sub(KEPT));
            is_new
        });
    }
}

impl UserEvent {
    fn of(event: &Event) -> Option<UserEvent> {
        let Event::User { ltime, name, payload, .. } = event else { return None };
        let id = wire::derived_id(&[&ltime.to_be_bytes(), name.as_bytes(), b"\0", payload].concat());
        let (name, filters, payload) = match name.strip_prefix(FILTERED) {
            None => (name.as_str(), Default::default(), &payload[..]),
            Some(name) => {
                let mut parts = payload.splitn(2, |byte| *byte == b'\n');
                (name, serde_json::from_slice(parts.next()?).ok()?, parts.next()?)
            }
        };
        Some(UserEvent { id, name: name.to_owned(), payload: payload.to_vec(), filters, ltime: *ltime })
    }

    fn is_for(&self, registry: &RegistryApi) -> bool {
        if self.filters.iter().all(String::is_empty) {
            return true;
        }
        let [Ok(node), Ok(service), Ok(tag)] = self.filters.each_ref().map(|it| Regex::new(it)) else { return false };
        let (own, catalog) = (registry.node(), registry.catalogs().borrow().clone());
        let has_tag = |tags: &[String]| tag.as_str().is_empty() || tags.iter().any(|it| tag.is_match(it));
        let mut records = catalog.endpoints_on(&own).map(|endpoint| &endpoint.record);
        node.is_match(own.as_str())
            && (service.as_str().is_empty()
                || records.any(|it| service.is_match(it.service.as_str()) && has_tag(&it.tags)))
    }

    /// Clients find their place in the list by computing this from each id. So this one index is not ordered.
    fn index(&self) -> u64 {
        let id = u128::from_be_bytes(self.id);
        (id >> 64) as u64 ^ id as u64
    }

    fn describe(&self) -> Value {
        let [node, service, tag] = &self.filters;
        json!({
            "ID": wire::uuid(self.id), "Name": self.name, "Version": 1, "LTime": self.ltime,
            "Payload": (!self.payload.is_empty()).then(|| BASE64_STANDARD.encode(&self.payload)),
            "NodeFilter": node, "ServiceFilter": service, "TagFilter": tag,
        })
    }
}

pub(super) async fn fire(call: Call, body: Bytes) -> Result {
    let filters = ["node", "service", "tag"].map(|name| call.get(name).unwrap_or_default());
    filters.iter().try_for_each(|it| Regex::new(it).map(drop)).map_err(|error| error.to_string())?;
    let (name, payload) = match filters {
        ["", "", ""] if !call.subject.starts_with(FILTERED) => (call.subject.clone(), body.to_vec()),
        [_, "", tag] if !tag.is_empty() => return Err(Error::bad("`tag` needs `service`")),
        _ => (format!("{FILTERED}{}", call.subject), [format!("{}\n", json!(filters)).as_bytes(), &body].concat()),
    };
    let mut delivered = call.membership()?.events();
    call.membership()?.command(Input::UserEvent { name, payload, coalesce: false }).await?;
    // Gossip has delivered it to this node by now, with the time that its id is made from.
    let mut events = std::iter::from_fn(|| delivered.try_recv().ok()).filter_map(|timed| UserEvent::of(&timed.event));
    let event = events.find(|event| event.name == call.subject && event.payload == body);
    let event = event.ok_or_else(|| Error::failed("the event was sent, but its id is not known"))?;
    let response = call.json(event.describe());
    // The caller's next request may come before `follow` has had its turn.
    call.consul.events.remember(event, &call.consul.registry);
    Ok(response)
}

pub(super) async fn list(call: Call) -> Result {
    let is_wanted = |event: &&UserEvent| call.get("name").is_none_or(|name| name == event.name);
    let index = |all: &VecDeque<UserEvent>| all.iter().rfind(is_wanted).map_or(1, UserEvent::index);
    let mut events = call.consul.events.0.subscribe();
    if let Some(known) = call.known_index()? {
        call.wait(async { drop(events.wait_for(|all| index(all) != known).await) }).await?;
    }
    let all = events.borrow();
    Ok(call.indexed(index(&all), call.json(Vec::from_iter(all.iter().filter(is_wanted).map(UserEvent::describe)))))
}
