//! *A record that the agent does not understand stops nothing.*

use super::Truth;
use regrow_model::desired::Goal;
use regrow_model::key::{Change, Key, Record};
use regrow_plan::Transaction;

impl Truth<'_> {
    /// Once the agent has seen a newer release's record of a group, each instance that is to run stays so, in its version.
    ///
    /// Excepted: what a user asks for, which is to stop everything or to restart instances.
    pub(crate) fn left_alone(&self, transaction: &Transaction) -> Result<(), String> {
        let view = self.store.truth();
        let is_planned = transaction.fence.is_some() && view.halt.is_none();
        for change in transaction.changes.iter().filter(|_| is_planned) {
            let Key::Assignment(id) = change.key() else { continue };
            let is_newer = self.store.newer_since(&id.group).is_some_and(|since| since <= transaction.base);
            let Some(before) = view.assignments.get(&id).filter(|before| is_newer && before.goal == Goal::Run) else {
                continue;
            };
            match change {
                Change::Put(Record::Assignment(_, next))
                    if next.goal == Goal::Run && next.version == before.version => {}
                _ => return Err(format!("{id} is stopped or changed, although its group is not understood")),
            }
        }
        Ok(())
    }
}
