//! The resource usage of instances and the machine.

use crate::proc::{self, Stat, TICKS_PER_SECOND};
use regrow_control::status::usage::{InstanceUsage, NodeUsage};
use regrow_model::process::ProcessId;
use regrow_model::{InstanceId, Name};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

/// Time between the two looks at how long processes were on processors: the kernel counts hundredths of a second.
const MEASURED: Duration = Duration::from_secs(1);

/// The resource usage of instances: all processes that descend from their shims. Takes [`MEASURED`].
pub(crate) async fn instances(shims: BTreeMap<ProcessId, InstanceId>) -> io::Result<Vec<InstanceUsage>> {
    let began = Instant::now();
    let before = members(&proc::all()?, &shims);
    tokio::time::sleep(MEASURED).await;
    let length = began.elapsed().as_secs_f64();
    let after = members(&proc::all()?, &shims);
    let usage = |(id, now): (&InstanceId, &BTreeMap<ProcessId, u64>)| {
        let earlier = before.get(id);
        // One that has begun since then has spent all its time since then.
        let ticks = now.iter().map(|(process, ticks)| {
            let known = earlier.and_then(|earlier| earlier.get(process)).copied().unwrap_or(0);
            ticks.saturating_sub(known)
        });
        let cpu_percent = ticks.sum::<u64>() as f64 * 100.0 / TICKS_PER_SECOND as f64 / length;
        let memory_bytes = now.keys().map(|process| proc::resident_bytes(process.pid)).sum();
        let cpu_percent = (cpu_percent * 10.0).round() / 10.0;
        InstanceUsage { id: id.clone(), cpu_percent, memory_bytes, processes: now.len() }
    };
    Ok(after.iter().map(usage).collect())
}

/// The processes below each shim, with their ticks.
fn members(all: &[Stat], shims: &BTreeMap<ProcessId, InstanceId>) -> BTreeMap<InstanceId, BTreeMap<ProcessId, u64>> {
    let by_pid: BTreeMap<u32, &Stat> = all.iter().map(|stat| (stat.id.pid, stat)).collect();
    let mut members: BTreeMap<InstanceId, BTreeMap<ProcessId, u64>> = BTreeMap::new();
    for stat in all {
        let mut above = by_pid.get(&stat.parent);
        // A chain of parents is as long as there are processes at most.
        for _ in 0..all.len() {
            let Some(parent) = above else { break };
            if let Some(id) = shims.get(&parent.id) {
                members.entry(id.clone()).or_default().insert(stat.id, stat.cpu_ticks);
                break;
            }
            above = by_pid.get(&parent.parent);
        }
    }
    members
}

/// The resource usage of the machine, with its instances. `data`: a folder on the disk to measure.
pub(crate) fn node(node: &Name, data: &Path, instances: Vec<InstanceUsage>) -> io::Result<NodeUsage> {
    let (memory_bytes, memory_available_bytes) = proc::memory()?;
    let disk = rustix::fs::statvfs(data)?;
    Ok(NodeUsage {
        node: node.clone(),
        cpus: std::thread::available_parallelism().map_or(1, usize::from),
        load: proc::load()?,
        load_history: Vec::new(),
        memory_bytes,
        memory_available_bytes,
        disk_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
        disk_available_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        instances,
    })
}
