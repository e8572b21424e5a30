//! The scope of the governor's budget.

use crate::support::needs::SCRIPT;
use crate::support::script::run;
use regrow_testing::needs;

#[test]
fn a_budget_can_count_for_the_cluster() {
    needs!(SCRIPT);
    run("spec/budget.sh", 1, &[], &[]);
}
