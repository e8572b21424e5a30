//! The status as a person reads it.

use super::overview::{MemberStatus, Overall, Status, TemplateStatus};
use super::states::MemberState;
use super::terminal::{Paint, indent, span};
use super::usage::Usage;
use super::{cloud, data_backups, databases, instances, routes};
use regrow_model::Name;
use regrow_model::desired::NodeGoal;
use regrow_scheduler::member::OTHER_STORE;
use std::fmt::Write;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    Lines,
    Wide,
}

/// Renders the status for a terminal. `colour`: with ANSI colours.
pub fn render(status: &Status, colour: bool) -> String {
    render_with_usage(status, &Usage::default(), colour)
}

/// The same with the CPU and memory of each instance that `usage` has.
pub fn render_with_usage(status: &Status, usage: &Usage, colour: bool) -> String {
    text(status, usage, Layout::Lines, colour)
}

/// The same with what nodes and instances use.
pub fn render_wide(status: &Status, usage: &Usage, colour: bool) -> String {
    text(status, usage, Layout::Wide, colour)
}

fn text(status: &Status, usage: &Usage, layout: Layout, colour: bool) -> String {
    let paint = Paint { on: colour };
    let mut out = String::new();
    store_outage(&mut out, status, &paint);
    if let Some(node) = status.node.as_ref().filter(|_| status.partial) {
        let text = format!(
            "This is only the part of worker {node}. For the cluster, ask a control node, or add --token-file."
        );
        let _ = writeln!(out, "{}", paint.paint("33", &text));
    }
    header(&mut out, status, &paint);
    unknown_records(&mut out, status, &paint);
    members(&mut out, status, &paint);
    deploys(&mut out, status, &paint);
    cloud::machine_groups(&mut out, status, &paint);
    for group in &status.groups {
        let title = format!("group/{}", group.name);
        let _ = write!(out, "\n{}  {} of {} healthy", paint.paint("1", &title), group.healthy, group.size);
        let image = group.image.as_ref().map(|image| format!("  image {image}")).unwrap_or_default();
        let _ = writeln!(out, "{}", paint.dim(&format!("  version {}{image}", group.version)));
        if let Some(rollout) = &group.rollout {
            let _ = writeln!(out, "  {}", paint.paint("33", rollout));
        }
        if let Some(problem) = &group.primary_problem {
            let _ = writeln!(out, "  {}", paint.paint("31", problem));
        }
        match layout {
            Layout::Lines => instances::lines(&mut out, status, &group.instances, usage, &paint),
            Layout::Wide => instances::table(&mut out, status, &group.instances, usage, &paint),
        }
    }
    if layout == Layout::Wide {
        instances::nodes(&mut out, status, usage, &paint);
    }
    if !status.services.is_empty() {
        let _ = writeln!(out, "\n{}", paint.paint("1", "services"));
        let width = status.services.iter().map(|service| service.name.as_str().len()).max().unwrap_or(0).max(8);
        for service in &status.services {
            let addresses: Vec<&str> = service.addresses().collect();
            let shown = addresses.iter().take(6).copied().collect::<Vec<_>>().join(" ");
            let more = if addresses.len() > 6 { format!(" and {} more", addresses.len() - 6) } else { String::new() };
            let count = format!("{} healthy", service.healthy);
            let _ = writeln!(out, "  {:<width$}  {count:<12}{shown}{more}", service.name.as_str());
        }
    }
    routes::lines(&mut out, status, &paint);
    databases::lines(&mut out, status, &paint);
    data_backups::lines(&mut out, status, &paint);
    // Of a node that has left or failed, nobody reads the files.
    let is_here = |node: &Name| status.nodes.iter().any(|known| known.name == *node);
    let templates = status.templates.iter().filter(|template| template.node.as_ref().is_none_or(is_here));
    let templates: Vec<&TemplateStatus> = templates.collect();
    if !templates.is_empty() {
        let _ = writeln!(out, "\n{}", paint.paint("1", "templates"));
        let width = templates.iter().map(|template| template.name.as_str().len()).max().unwrap_or(0).max(8);
        for template in templates {
            let digest = template.digest.as_deref().unwrap_or("-");
            let since = template.since.map(|at| format!("{} ago", span(status.at.since(at)))).unwrap_or_default();
            let state = paint.state(template.state.as_str(), 9);
            let node = template.node.as_ref().filter(|_| status.nodes.len() > 1);
            let node = node.map(|node| format!("  {node}")).unwrap_or_default();
            let digest = paint.dim(&format!("{digest:<8}"));
            let _ = writeln!(out, "  {:<width$}  {state} {digest}{node}  {since}", template.name.as_str());
            if let Some(problem) = &template.problem {
                let _ = writeln!(out, "{}", indent(problem, width + 4));
            }
        }
    }
    cloud::pools(&mut out, status, &paint);
    if !status.waiting.is_empty() {
        let _ = writeln!(out, "\n{}", paint.paint("1", "waiting"));
        for waiting in status.waiting.iter().take(10) {
            let until = waiting
                .until
                .filter(|until| *until > status.at)
                .map(|until| format!(", for {} more", span(until.since(status.at))))
                .unwrap_or_default();
            let _ = writeln!(out, "  {}: {}: {}{until}", waiting.object, waiting.what, waiting.why);
        }
        if status.waiting.len() > 10 {
            let _ = writeln!(out, "  and {} more: --json has them all", status.waiting.len() - 10);
        }
    }
    out
}

fn deploys(out: &mut String, status: &Status, paint: &Paint) {
    for deploy in &status.deploys {
        let (title, state) =
            (paint.paint("1", &format!("deploy/{}", deploy.name)), paint.state(deploy.state.as_str(), 0));
        let _ = writeln!(out, "\n{title}  {state}  {}", paint.dim(&deploy.position()));
        out.extend(deploy.notes.iter().map(|note| format!("  {note}\n")));
    }
}

fn store_outage(out: &mut String, status: &Status, paint: &Paint) {
    let Some(outage) = &status.store_outage else { return };
    let since = span(status.at.since(outage.since));
    let text = format!("STORE UNREACHABLE for {since}: {}", outage.reason);
    let _ = writeln!(out, "{}", paint.paint("1;31", &text));
    let node = status.node.as_ref().map_or("This node".to_owned(), |node| format!("Node {node}"));
    let _ = writeln!(
        out,
        "This status is from before. {node} restarts instances that crash, and stops those with `at_most_one`."
    );
    if !status.store_members.is_empty() {
        let nodes = Vec::from_iter(status.store_members.iter().map(|member| member.node.as_str())).join(", ");
        let _ = writeln!(
            out,
            "The store needs a majority of {nodes}. If that is lost for good: `regrow store recover` on a survivor."
        );
    }
    out.push('\n');
}

fn unknown_records(out: &mut String, status: &Status, paint: &Paint) {
    for record in &status.unknown_records {
        let _ = writeln!(out, "{}", paint.paint("31", &format!("Cannot read {}: {}", record.key, record.why)));
    }
    if !status.unknown_records.is_empty() {
        let _ =
            writeln!(out, "Its object stays as it is. Upgrade this agent, or replace the record with `regrow apply`.");
    }
}

fn header(out: &mut String, status: &Status, paint: &Paint) {
    let unnamed = (status.partial || !status.deploys.is_empty()).then_some("(unnamed)");
    let Some(cluster) = status.app.as_ref().or(status.cluster.as_ref()).map(|name| name.as_str()).or(unnamed) else {
        let _ = writeln!(out, "No spec was applied yet: `regrow apply regrow.yaml` does it.");
        return;
    };
    let word = match status.health {
        Overall::Empty => "empty",
        Overall::Healthy => "healthy",
        Overall::Changing => "changing",
        Overall::Degraded => "degraded",
    };
    let _ = write!(out, "{}  {}", paint.paint("1", cluster), paint.state(word, 0));
    let nodes = if status.nodes.len() == 1 { "1 node".to_owned() } else { format!("{} nodes", status.nodes.len()) };
    let _ = writeln!(out, "{}", paint.dim(&format!("  {nodes}, revision {}", status.revision)));
    if let Some(why) = &status.paused {
        let text = format!("PAUSED: {why}. Planned changes wait until `regrow resume`.");
        let _ = writeln!(out, "{}", paint.paint("1;33", &text));
    }
    if status.is_drill {
        let text = "DRILL: this cluster runs no schedules, sends no notifications and changes no DNS records.";
        let _ = writeln!(out, "{}", paint.paint("1;33", text));
    }
    if status.halting {
        let _ = writeln!(out, "{}", paint.paint("1;33", "Everything is being stopped."));
    }
}

/// Nodes that run no instances, problems, and members that are not as they should be. One that was removed is not missing.
fn members(out: &mut String, status: &Status, paint: &Paint) {
    for node in status.nodes.iter().filter(|node| node.goal.is_some()) {
        let state = match (node.goal, node.leaving.len()) {
            (_, 0) if let Some(why) = &node.visitors => format!("draining: {why}"),
            (Some(NodeGoal::Drain), 0) => "drained; `regrow node ready` ends that".to_owned(),
            (Some(NodeGoal::Drain), left) => format!("draining, {left} left"),
            (_, left) => format!("leaving the cluster, {left} left"),
        };
        let _ = writeln!(out, "node/{}  {}", node.name, paint.paint("33", &state));
    }
    problems(out, status, paint);
    for member in status.members.iter().filter(|member| member.on_other_store) {
        let _ = writeln!(out, "node/{}  {}", member.name, paint.paint("31", OTHER_STORE));
    }
    let is_node = |name: &Name| status.nodes.iter().any(|node| node.name == *name);
    let is_removed = |member: &MemberStatus| member.state == MemberState::Left && !is_node(&member.name);
    for member in status.members.iter().filter(|member| member.state != MemberState::Alive && !is_removed(member)) {
        let since = span(status.at.since(member.since));
        let reason = member.reason.as_deref().unwrap_or_default();
        let state = paint.state(member.state.as_str(), 0);
        let _ = writeln!(out, "node/{}  {state} for {since}: {reason}", member.name);
    }
}

/// The problems that no section shows.
fn problems(out: &mut String, status: &Status, paint: &Paint) {
    for problem in &status.problems {
        let Some(label) = problem.kind.label() else { continue };
        let _ = writeln!(out, "{}  {}: {}", problem.object, paint.paint("31", label), problem.reason);
        out.extend(problem.hint.iter().map(|hint| format!("  fix: {hint}\n")));
    }
}
