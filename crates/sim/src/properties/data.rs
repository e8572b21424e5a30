//! *No instance starts on empty data in the place of another.*

use super::Properties;
use regrow_model::{Action, View};

impl Properties {
    /// Notes the largest size that each group with data has had.
    pub(crate) fn note_sizes(&mut self, truth: &View) {
        for (name, group) in truth.groups.iter().filter(|(_, group)| group.spec.has_data()) {
            let largest = self.data_slots.entry(name.clone()).or_default();
            *largest = group.spec.size.max(*largest);
        }
    }

    /// Each slot has data of its own. So a slot beyond every size that users have asked for has none, and must not start.
    pub(crate) fn data(&self, action: &Action) -> Result<(), String> {
        let Action::Start { instance, .. } = action else { return Ok(()) };
        match self.data_slots.get(&instance.group) {
            Some(size) if instance.slot >= *size => {
                Err(format!("{instance} starts on an empty folder; the size is {size}"))
            }
            _ => Ok(()),
        }
    }
}
