//! `x-regrow` of a service: the keys of a group about its backups, for which Compose has none.

use crate::node::Node;
use regrow_model::duration::Span;
use serde_json::{Value, json};

pub(crate) fn translate(service: &Node, group: &mut Value) {
    let Some(own) = service.get("x-regrow") else { return };
    group["backup"] = method(own);
    group["restore_lost_after"] = json!(own.duration("restore_lost_after").map(Span));
}

fn method(own: &Node) -> Value {
    if let Some(is_enabled) = own.flag("backup") {
        return json!(is_enabled);
    }
    if let Some(copy) = own.parse("backup", |text| ["stop", "files"].contains(&text).then(|| json!(text))) {
        return copy;
    }
    let words = Vec::from_iter(own.list("backup.command").iter().filter_map(Node::as_text));
    if words.is_empty() { Value::Null } else { json!({"command": words}) }
}
