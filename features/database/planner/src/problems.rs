//! The problems that the managers of databases report.

use crate::statuses;
use regrow_model::{Kind, Ref, Time, View};
use regrow_plan::{Problem, ProblemKind};

/// The problems of all databases.
pub fn problems(view: &View, _: Time) -> Vec<Problem> {
    let mut problems = Vec::new();
    for database in statuses(view) {
        for (subject, reason) in &database.report.problems {
            let title = format!("Database {} has a problem", database.group);
            let problem =
                Problem::warning(ProblemKind::Database, Ref::new(Kind::Group, &database.group), title, reason);
            problems.push(problem.critical_if(subject.affects_health()));
        }
    }
    problems
}
