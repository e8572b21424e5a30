//! The templates whose newest files were refused.

use regrow_model::{Kind, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind};

/// A problem for each template that some node has refused.
pub(crate) fn problems(view: &View, _: Time) -> Vec<Problem> {
    let mut problems: Vec<Problem> = Vec::new();
    for ((name, node), status) in &view.template_status {
        let Some(refusal) = &status.problem else { continue };
        // Nothing updates the record of a node that has left. A lost node may come back with its problem.
        let is_present = view.nodes.contains_key(node);
        let is_expected = is_present || view.is_unreachable(node);
        if !is_expected || !view.templates.contains_key(name) {
            continue;
        }
        let object = Ref::new(Kind::Template, name);
        let title = format!("Template {name} was refused");
        let problem = Problem::warning(ProblemKind::Template, object, title, &refusal.reason).critical_if(is_present);
        match problems.last_mut().filter(|last| last.object == problem.object) {
            Some(last) if last.is_critical() => {}
            Some(last) => *last = problem,
            None => problems.push(problem),
        }
    }
    problems
}
