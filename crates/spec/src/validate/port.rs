//! Rules of ports: each instance needs one of its own on its node.

use super::super::diagnostic::Wrongs;
use super::Written;
use super::container::node_ports;
use regrow_model::spec::Spec;
use std::collections::BTreeMap;

/// A fixed port inside another group's range is no clash: the planner passes it over when it draws.
pub(super) fn check(spec: &Spec, written: &Written<'_>, wrong: &mut Wrongs) {
    let mut fixed = BTreeMap::new();
    for (name, group) in &spec.groups {
        let Some(at) = written.groups.get(name.as_str()) else { continue };
        let (key, ports) = node_ports(group);
        let port = at.get(key);
        // With a placement, the nodes share the instances: what does not fit then waits.
        let is_placed = !group.placement.is_default();
        let size = group.placement.per_node.unwrap_or(if is_placed { 1 } else { group.size });
        let most = u64::from(size) + u64::from(group.update.max_surge);
        let Some(number) = ports.fixed() else {
            let count = u64::from(ports.last - ports.first) + 1;
            if count < most {
                let message = format!("the range {ports} has {count} ports for up to {most} instances");
                wrong.value(&port, message, "widen the range, or lower `size` or `update.max_surge`");
            }
            continue;
        };
        if size > 1 {
            let count = if group.placement.per_node.is_some() { "placement.per_node" } else { "size" };
            let message = format!("port {number} is for one instance, and `{count}` is {size}");
            let help = format!(
                "give a range, as `{key}: 21000-21999`, leave `{key}` out, or run one on each node: \
                 `placement: {{spread: node}}`"
            );
            wrong.value(&port, message, help);
        } else if most > 1 {
            let message = format!("port {number} is for one instance, and `update.max_surge` adds {}", most - 1);
            wrong.value(&port, message, "leave out `update.max_surge`, or give a range of ports");
        }
        for (index, extra) in group.extra_ports.iter().enumerate().filter(|(_, extra)| !extra.udp) {
            if let Some(first) = fixed.insert(extra.host, name) {
                let message = format!("port {} is taken by group `{first}` already", extra.host);
                wrong.value(&at.get("extra_ports").index(index), message, "give one of them another port");
            }
        }
        if let Some(first) = fixed.insert(number, name) {
            let message = format!("port {number} is taken by group `{first}` already");
            wrong.value(&port, message, format!("give one of them another port, or leave `{key}` out"));
        }
    }
}
