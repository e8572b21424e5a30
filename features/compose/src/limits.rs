//! Limits of memory, CPU, processes and open files.

use crate::node::Node;
use serde_json::{Value, json};

pub(crate) fn translate(service: &Node) -> Value {
    // Zero and -1 mean that there is no limit.
    let limit = |key: &str, short_key: &str, parse: fn(&str) -> Option<f64>| {
        let deployed = service.parse(&format!("deploy.resources.limits.{key}"), parse);
        deployed.or(service.parse(short_key, parse)).filter(|limit| *limit > 0.0)
    };
    let (soft, hard) = (service.number("ulimits.nofile.soft"), service.number("ulimits.nofile.hard"));
    if let Some(node) = service.get("ulimits.nofile").filter(|_| soft != hard) {
        node.differs("`limits.open_files` is both the soft and the hard limit. Lower it if it is too high.");
    }
    json!({
        "memory_mib": limit("memory", "mem_limit", mebibytes).map(|mib| mib.ceil() as u64),
        "cpu": limit("cpus", "cpus", number).map(|cpus| cpus.max(0.01)),
        "processes": limit("pids", "pids_limit", number).map(|count| count as u64),
        "open_files": service.number("ulimits.nofile").or(hard).or(soft),
    })
}

fn number(text: &str) -> Option<f64> {
    text.trim().parse().ok().filter(|number: &f64| number.is_finite())
}

/// `512m`, `1.5GB`, or bytes. All units are binary. Source: docker/go-units, `RAMInBytes`.
fn mebibytes(text: &str) -> Option<f64> {
    let text = text.to_ascii_lowercase();
    let (count, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.strip_suffix("ib").or(unit.strip_suffix('b')).unwrap_or(unit);
    let (_, power) = ["", "k", "m", "g", "t"].into_iter().zip(-2..).find(|(known, _)| *known == unit)?;
    Some(number(count)? * 1024_f64.powi(power))
}
