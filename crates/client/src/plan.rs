//! Prints a plan.

use crate::exit::{Failure, print, print_json};
use regrow_api::wire::Applied;
use regrow_plan::Difference;
use std::fmt::Write;

/// Prints a plan.
pub fn print_plan(planned: &Applied, json: bool) -> Result<(), Failure> {
    if json {
        return print_json(planned);
    }
    let mut out = differences(&planned.differences);
    if !planned.actions.is_empty() {
        out.push_str(if out.is_empty() { "Next actions:\n" } else { "\nFirst actions:\n" });
    }
    for action in &planned.actions {
        let _ = writeln!(out, "  {:<8} {:<24} {}", action.verb, action.object, action.why);
    }
    if !planned.held.is_empty() {
        out.push_str(if out.is_empty() { "Held back:\n" } else { "\nHeld back:\n" });
    }
    for held in &planned.held {
        let _ = writeln!(out, "  {:<24} {}: {}", held.object, held.what, held.why);
    }
    print(if out.is_empty() { "Nothing to do: the cluster matches the spec.\n" } else { &out })
}

/// The differences between two specs, as text.
pub fn differences(all: &[Difference]) -> String {
    all.iter().map(Difference::to_string).collect()
}
