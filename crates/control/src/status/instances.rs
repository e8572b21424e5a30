//! Instances and nodes as a person reads them.

use super::overview::Status;
use super::terminal::{Paint, indent, span};
use super::usage::Usage;
use regrow_model::Time;
use regrow_scheduler::instance::status::InstanceStatus;
use std::fmt::Write;

/// The instances of a group, a line each.
pub(super) fn lines(out: &mut String, status: &Status, instances: &[InstanceStatus], usage: &Usage, paint: &Paint) {
    let width = instances.iter().map(|instance| instance.id.to_string().len()).max().unwrap_or(0).max(8);
    // With one node, all are on it.
    let is_one = status.nodes.len() < 2 && instances.iter().all(|instance| instance.node == instances[0].node);
    let nodes = if is_one { 0 } else { node_width(instances) + 2 };
    for instance in instances {
        let node = if is_one { "" } else { instance.node.as_str() };
        let state = paint.state(instance.state.as_str(), 11);
        let age = age(instance, status.at);
        let container = instance.container.as_ref().map(|id| format!("container {id}"));
        let pid = container.or(instance.pid.map(|pid| format!("pid {pid}"))).unwrap_or_default();
        let restarted = match instance.restarts {
            0 => String::new(),
            1 => "restarted once".to_owned(),
            count => format!("restarted {count} times"),
        };
        let used = usage.instance(&instance.id);
        let used = used.map(|used| format!("CPU {:>3.0}%  memory {:>4}  ", used.cpu_percent, size(used.memory_bytes)));
        let role = instance.role.map(|role| format!("{}  ", role.as_str())).unwrap_or_default();
        let notes = role + &used.unwrap_or_default() + &restarted;
        let id = instance.id.to_string();
        let text = format!("  {id:<width$}  {state} {age:>7}  {node:<nodes$}:{:<5}  {pid:<11}  {notes}", instance.port);
        let _ = writeln!(out, "{}", text.trim_end());
        reason(out, instance, width);
    }
}

/// The instances of a group as a table with what they use.
pub(super) fn table(out: &mut String, status: &Status, instances: &[InstanceStatus], usage: &Usage, paint: &Paint) {
    let width = instances.iter().map(|instance| instance.id.to_string().len()).max().unwrap_or(0).max(8);
    let nodes = node_width(instances);
    let head = format!(
        "  {:<width$}  {:<11} {:>7}  {:<nodes$}  PORT   RESTARTS   CPU  MEMORY",
        "INSTANCE", "STATE", "AGE", "NODE"
    );
    let _ = writeln!(out, "{}", paint.dim(&head));
    for instance in instances {
        let used = usage.instance(&instance.id);
        let role = instance.role.map(|role| format!("  {}", role.as_str())).unwrap_or_default();
        let cpu = used.map_or("-".to_owned(), |used| format!("{:.0}%", used.cpu_percent));
        let memory = used.map_or("-".to_owned(), |used| size(used.memory_bytes));
        let _ = writeln!(
            out,
            "  {:<width$}  {} {:>7}  {:<nodes$}  {:<5}  {:>8}  {cpu:>4}  {memory:>6}{role}",
            instance.id.to_string(),
            paint.state(instance.state.as_str(), 11),
            age(instance, status.at),
            instance.node.as_str(),
            instance.port,
            instance.restarts,
        );
        reason(out, instance, width);
    }
}

/// The nodes with what they use.
pub(super) fn nodes(out: &mut String, status: &Status, usage: &Usage, paint: &Paint) {
    let _ = writeln!(out, "\n{}", paint.paint("1", "nodes"));
    let names = usage.nodes.iter().map(|node| &node.node).chain(usage.missing.iter().map(|node| &node.node));
    let width = names.map(|name| name.as_str().len()).max().unwrap_or(0).max(8);
    let head = format!("  {:<width$}      AGE    LOAD  CPUS   FREE MEMORY     FREE DISK", "NODE");
    let _ = writeln!(out, "{}", paint.dim(&head));
    for node in &usage.nodes {
        let since = status.nodes.iter().find(|known| known.name == node.node).map(|known| known.since);
        let age = since.map(|since| span(status.at.since(since))).unwrap_or_default();
        let memory = format!("{} of {}", size(node.memory_available_bytes), size(node.memory_bytes));
        let disk = format!("{} of {}", size(node.disk_available_bytes), size(node.disk_bytes));
        let name = node.node.as_str();
        let _ =
            writeln!(out, "  {name:<width$}  {age:>7}  {:>6.2}  {:>4}  {memory:>12}  {disk:>12}", node.load, node.cpus);
    }
    for node in &usage.missing {
        let _ = writeln!(
            out,
            "  {:<width$}  {}",
            node.node.as_str(),
            paint.paint("31", &format!("unknown: {}", node.reason))
        );
    }
}

fn node_width(instances: &[InstanceStatus]) -> usize {
    instances.iter().map(|instance| instance.node.as_str().len()).max().unwrap_or(0).max(4)
}

fn age(instance: &InstanceStatus, now: Time) -> String {
    instance.since.map(|since| span(now.since(since))).unwrap_or_default()
}

fn reason(out: &mut String, instance: &InstanceStatus, width: usize) {
    if let Some(reason) = &instance.reason {
        let _ = writeln!(out, "{}", indent(reason, width + 4));
    }
}

/// Bytes in the largest unit that fits: `312M`, `1.4G`.
fn size(bytes: u64) -> String {
    let units = ["B", "K", "M", "G", "T", "P", "E"];
    let (mut value, mut unit) = (bytes as f64, 0);
    while value >= 999.5 && unit + 1 < units.len() {
        (value, unit) = (value / 1024.0, unit + 1);
    }
    if value < 9.95 && unit > 0 { format!("{value:.1}{}", units[unit]) } else { format!("{value:.0}{}", units[unit]) }
}

#[cfg(test)]
mod tests {
    use super::super::usage::{InstanceUsage, MissingUsage, NodeUsage};
    use super::super::{GroupStatus, MemberStatus, NodeStatus, Overall, TemplateStatus, render, render_wide, status};
    use super::*;
    use regrow_model::observed::Phase;
    use regrow_model::{Name, Revision, View, desired};
    use std::collections::BTreeMap;

    fn name(text: &str) -> Name {
        Name::new(text).expect("a name")
    }

    fn instance(id: &str, node: &str, incarnation: u64) -> InstanceStatus {
        InstanceStatus {
            restarts: incarnation - 1,
            id: id.parse().expect("an instance"),
            incarnation,
            node: name(node),
            goal: desired::Goal::Run,
            phase: Some(Phase::Running),
            healthy: true,
            state: crate::status::InstanceState::Healthy,
            pid: Some(31126),
            container: None,
            role: None,
            blocked: false,
            start_ticks: None,
            port: 20000,
            since: Some(Time(0)),
            version: "x".to_owned(),
            crashes: 0,
            reason: None,
        }
    }

    fn node(node: &str) -> NodeStatus {
        NodeStatus {
            name: name(node),
            address: String::new(),
            version: String::new(),
            since: Time(0),
            instances: 1,
            tags: BTreeMap::new(),
            goal: None,
            leaving: Vec::new(),
            visitors: None,
            hosts_store: false,
            worker: false,
            control: None,
            problems: Vec::new(),
        }
    }

    /// Every line fits into 80 columns, and names the node as soon as there are several.
    #[test]
    fn instances_with_nodes() {
        let mut status = Status {
            problems: Vec::new(),
            is_drill: false,
            health_of_spec: None,
            dns: Vec::new(),
            app: None,
            routes: Vec::new(),
            proxies: Vec::new(),
            network: Vec::new(),
            cluster: Some(name("shop")),
            revision: Revision(7),
            at: Time(15_120_000),
            node: None,
            store_outage: None,
            partial: false,
            health: Overall::Healthy,
            paused: None,
            halting: false,
            nodes: vec![node("alpha")],
            members: Vec::new(),
            deploys: Vec::new(),
            services: Vec::new(),
            groups: vec![GroupStatus {
                has_failed_version: false,
                primary_problem: None,
                image: None,
                name: name("web"),
                size: 2,
                healthy: 2,
                version: "x".to_owned(),
                rollout: None,
                settled: true,
                watched: false,
                on_trial: false,
                refused: None,
                instances: vec![instance("web-0", "alpha", 1)],
            }],
            templates: Vec::new(),
            unknown_records: Vec::new(),
            machine_groups: Vec::new(),
            pools: Vec::new(),
            backups: Vec::new(),
            databases: Vec::new(),
            data_backups: Vec::new(),
            cluster_backups: None,
            store_members: Vec::new(),
            waiting: Vec::new(),
            encryption: Default::default(),
        };
        let lines = |text: String| text.lines().skip(3).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(lines(render(&status, false)), ["  web-0     healthy      4h 12m  :20000  pid 31126"]);
        status.nodes.push(node("beta"));
        status.groups[0].instances.push(instance("web-1", "beta", 3));
        let text = lines(render(&status, false));
        assert_eq!(text[0], "  web-0     healthy      4h 12m  alpha  :20000  pid 31126");
        assert_eq!(text[1], "  web-1     healthy      4h 12m  beta   :20000  pid 31126    restarted 2 times");
        let used = InstanceUsage {
            id: "web-0".parse().expect("an instance"),
            cpu_percent: 150.4,
            memory_bytes: 312 << 20,
            processes: 2,
        };
        let usage = Usage {
            nodes: vec![NodeUsage {
                load_history: Vec::new(),
                node: name("alpha"),
                cpus: 4,
                load: 1.5,
                memory_bytes: 8 << 30,
                memory_available_bytes: 3 << 29,
                disk_bytes: 40 << 30,
                disk_available_bytes: 12 << 30,
                instances: vec![used],
            }],
            missing: vec![MissingUsage { node: name("beta"), reason: "no agent runs there: start it".to_owned() }],
        };
        let text = lines(render_wide(&status, &usage, false));
        let expect = [
            "  INSTANCE  STATE           AGE  NODE   PORT   RESTARTS   CPU  MEMORY",
            "  web-0     healthy      4h 12m  alpha  20000         0  150%    312M",
            "  web-1     healthy      4h 12m  beta   20000         2     -       -",
            "",
            "nodes",
            "  NODE          AGE    LOAD  CPUS   FREE MEMORY     FREE DISK",
            "  alpha      4h 12m    1.50     4  1.5G of 8.0G    12G of 40G",
            "  beta      unknown: no agent runs there: start it",
        ];
        assert_eq!(text, expect);
    }

    /// With several nodes, each template names its node. Nodes that were removed are not shown.
    #[test]
    fn templates_with_nodes() {
        let template = |node: &str| TemplateStatus {
            name: name("haproxy"),
            node: Some(name(node)),
            state: crate::status::TemplateState::Loaded,
            digest: Some("4c4ed69d".to_owned()),
            since: Some(Time(0)),
            problem: None,
        };
        let mut status = status(&View::default(), &[], Time(5_000));
        status.nodes = vec![node("alpha"), node("beta")];
        status.members = vec![MemberStatus {
            name: name("gone"),
            address: String::new(),
            state: crate::status::MemberState::Left,
            since: Time(0),
            reason: None,
            on_other_store: false,
        }];
        status.templates = vec![template("alpha"), template("beta"), template("gone")];
        let text = render(&status, false);
        let lines: Vec<&str> = text.lines().skip(3).collect();
        assert_eq!(
            lines,
            ["  haproxy   loaded    4c4ed69d  alpha  5s ago", "  haproxy   loaded    4c4ed69d  beta  5s ago"]
        );
        assert!(!text.contains("gone"), "{text}");
    }
}
