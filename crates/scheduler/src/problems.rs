//! The problems of nodes, of the store's members, of encryption and of the private network.

use crate::network::{self, TunnelHealth};
use crate::{condition, secret, store};
use regrow_model::condition::Subject;
use regrow_model::{Kind, Name, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind, ProblemSeverity};

/// The problems that the scheduler knows. The states of instances are not among them.
pub fn problems(view: &View, now: Time) -> Vec<Problem> {
    let reporting = view.conditions.keys().filter(|node| view.nodes.contains_key(*node));
    let mut problems: Vec<Problem> = reporting.flat_map(|node| of_node(view, node, now)).collect();
    problems.extend(of_store_members(view));
    for secret::KeyProblem { object, why } in secret::problems(view) {
        let title = format!("Encryption on {} needs attention", object.name);
        problems.push(Problem::warning(ProblemKind::Encryption, object, title, why));
    }
    for tunnel in network::statuses(view, now) {
        let Some(reason) = tunnel.problem else { continue };
        let title = format!("The private network on {} has a problem", tunnel.node);
        let problem = Problem::warning(ProblemKind::Network, Ref::new(Kind::Node, &tunnel.node), title, reason);
        problems.push(problem.critical_if(tunnel.state == TunnelHealth::Failing));
    }
    problems
}

fn of_node(view: &View, node: &Name, now: Time) -> Vec<Problem> {
    let sick =
        |kind, reason: &str| Problem::warning(kind, Ref::new(Kind::Node, node), format!("Node {node} is sick"), reason);
    let mut problems = Vec::new();
    for subject in Subject::ALL {
        let Some(reason) = view.conditions[node].problem(subject) else { continue };
        let of_node = sick(ProblemKind::Node, reason);
        problems.push(match subject {
            Subject::Disk => Problem { severity: ProblemSeverity::Critical, ..sick(ProblemKind::Host, reason) },
            Subject::Doctor => sick(ProblemKind::Host, reason),
            Subject::DiskReserve => of_node.with_hint("remove its files with `regrow shell`, or enlarge the disk"),
            Subject::DataDisks => of_node.with_hint("enlarge or repair the disk; `regrow data ls` shows the sizes"),
            Subject::Certificate => of_node.with_hint(
                "start the agent that has keys/ca.key with --http 0.0.0.0:8500, or issue new keys: regrow key node",
            ),
            Subject::Address => of_node,
        });
    }
    for reason in condition::failing_starts(view, node, now) {
        let hint = format!("remove the cause, then: regrow node ready {node}");
        problems.push(sick(ProblemKind::Node, &reason).with_hint(hint));
    }
    problems
}

fn of_store_members(view: &View) -> Vec<Problem> {
    let Some(record) = view.store_members.as_ref().filter(|record| record.in_use) else { return Vec::new() };
    let problems = record.members.iter().filter_map(|member| {
        let reason = store::problem(view, member)?;
        let title = format!("The store's member on {} has a problem", member.node);
        Some(Problem::warning(ProblemKind::StoreMember, Ref::new(Kind::Node, &member.node), title, reason))
    });
    problems.collect()
}
