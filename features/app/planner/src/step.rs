//! The progress of a rollout, for the commands that show it.

use super::deploy::Deploy;
use regrow_model::Kind;
use regrow_model::app::Phase;
use regrow_model::desired::Goal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The step that a rollout is at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "RolloutStep")]
pub enum Step {
    /// The nodes get the files.
    Files,
    /// The release commands run.
    Commands,
    /// The instances of the changed groups start, and must stay healthy.
    Instances {
        /// The healthy ones of the new version.
        ready: usize,
        /// The sizes of those groups together.
        wanted: usize,
    },
    /// The previous release returns.
    RollingBack,
}

impl Deploy<'_> {
    pub(super) fn step(self) -> Option<Step> {
        let rollout = self.state.rollout.as_ref()?;
        let release = self.release(rollout.release)?;
        let changed = match &rollout.phase {
            Phase::CheckingOut => return Some(Step::Files),
            Phase::RollingBack => return Some(Step::RollingBack),
            Phase::Releasing { created } if super::commands::are_among(release, created) => {
                return Some(Step::Commands);
            }
            Phase::Releasing { created } => created.clone(),
            Phase::Applied { .. } => self.touched(release),
        };
        let mut ready = 0;
        let mut wanted = 0;
        for name in changed.iter().filter(|object| object.kind == Kind::Group).map(|object| &object.name) {
            let Some(group) = self.view.groups.get(name) else { continue };
            let version = group.version();
            let new = self
                .view
                .assignments_of(name)
                .filter(|(_, assigned)| assigned.version == version && assigned.goal == Goal::Run);
            let size = group.spec.size as usize;
            ready += new.filter(|(id, _)| self.view.is_healthy(id)).take(size).count();
            wanted += size;
        }
        Some(Step::Instances { ready, wanted })
    }
}
