//! Shared memory, folders in memory, capabilities, devices, settings of the kernel, and host names.

use crate::environment::pairs;
use crate::node::Node;
use regrow_model::spec::{ByteSize, Device};
use serde_json::{Value, json};

pub(crate) fn translate(service: &Node, group: &mut Value) {
    let texts = |key| Vec::from_iter(service.list(key).iter().filter_map(Node::as_text));
    group["shm_size"] = json!(service.parse("shm_size", |text| text.parse::<ByteSize>().ok()));
    let volumes = service.list("volumes").iter().filter_map(tmpfs);
    group["tmpfs"] = texts("tmpfs").into_iter().map(str::to_owned).chain(volumes).collect();
    group["read_only"] = json!(service.flag("read_only").filter(|is_set| *is_set));
    group["cap_add"] = json!(texts("cap_add"));
    group["cap_drop"] = json!(texts("cap_drop"));
    group["devices"] = json!(Vec::from_iter(service.list("devices").iter().filter_map(device)));
    for (name, value, _) in pairs(service, "sysctls") {
        group["sysctls"][name] = json!(value.unwrap_or_default());
    }
    extra_hosts(service, group);
}

/// Whether an entry of `volumes` is a folder in memory.
pub(crate) fn is_tmpfs(volume: &Node) -> bool {
    volume.text("type") == Some("tmpfs")
}

fn tmpfs(volume: &Node) -> Option<String> {
    let target = is_tmpfs(volume).then(|| volume.text("target")).flatten()?;
    let size = volume.parse("tmpfs.size", |text| text.parse::<ByteSize>().ok()).map(|size| format!("size={size}"));
    let mode = volume.parse("tmpfs.mode", mode).map(|mode| format!("mode={mode:o}"));
    let read_only = volume.flag("read_only").filter(|is_set| *is_set).map(|_| "ro".to_owned());
    let options = Vec::from_iter([size, mode, read_only].into_iter().flatten()).join(",");
    Some(if options.is_empty() { target.to_owned() } else { format!("{target}:{options}") })
}

/// A number of YAML, which is octal after a zero.
fn mode(text: &str) -> Option<u32> {
    text.strip_prefix("0o")
        .or(text.starts_with('0').then_some(text))
        .map_or(text.parse(), |it| u32::from_str_radix(it, 8))
        .ok()
}

fn device(node: &Node) -> Option<Device> {
    let parts = [node.as_text(), node.text("source"), node.text("target"), node.text("permissions")];
    let device = Vec::from_iter(parts.into_iter().flatten()).join(":").parse().ok();
    if device.is_none() {
        node.lose("Only devices with a path are passed on. Write `/dev/NAME`.");
    }
    device
}

/// A map, or a list of `NAME:ADDRESS` or `NAME=ADDRESS`.
fn extra_hosts(service: &Node, group: &mut Value) {
    for (text, node) in service.names("extra_hosts") {
        let entry = match node.key.is_empty() {
            true => text.split_once('=').or(text.split_once(':')),
            false => node.as_text().map(|address| (text, address)),
        };
        match entry.filter(|(name, _)| group["extra_hosts"].get(name).is_none()) {
            Some((name, address)) => group["extra_hosts"][name] = json!(address.trim().trim_matches(['[', ']'])),
            None => node.lose("Each name has one address. Write `NAME:ADDRESS`."),
        }
    }
}
