//! Limits of memory, CPU, processes and open files.

use crate::node::Node;
use regrow_model::spec::ByteSize;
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

fn mebibytes(text: &str) -> Option<f64> {
    text.parse::<ByteSize>().ok().map(|size| size.0 as f64).or(number(text)).map(|bytes| bytes / f64::from(1 << 20))
}
