//! Routes and proxies in the status.

use super::overview::Status;
use super::terminal::{Paint, indent};
use std::collections::BTreeMap;
use std::fmt::Write;

pub(super) fn lines(out: &mut String, status: &Status, paint: &Paint) {
    let Some(width) = status.routes.iter().map(|route| route.name.as_str().len().max(8)).max() else { return };
    let _ = writeln!(out, "\n{}", paint.paint("1", "routes"));
    for route in &status.routes {
        let (name, state) = (route.name.as_str(), paint.state(route.state.as_str(), 12));
        let _ = writeln!(out, "  {name:<width$}  {state}{} -> {}", route.urls.join(" "), route.destination());
        out.extend(route.problems.iter().map(|problem| indent(problem, width + 4) + "\n"));
    }
    let mut alike: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for proxy in &status.proxies {
        alike.entry((proxy.state(), &proxy.problem)).or_default().push(proxy.node.as_str());
    }
    for ((state, problem), nodes) in alike {
        let _ = writeln!(out, "\n{}  {} on {}", paint.paint("1", "proxy"), paint.state(state, 0), nodes.join(", "));
        out.extend(problem.iter().map(|problem| indent(problem, 2) + "\n"));
    }
}
