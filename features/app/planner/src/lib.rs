//! The releases of apps: each commit of a branch, upload of a folder (`upload`) or change of settings (`amend`) is applied,
//! watched, and kept or rolled back.
//!
//! Flow: the leader fetches and queues commits (`history`). It reads the next one and builds its release. The
//! planner waits until all nodes have the files, runs the release `commands`, applies what differs from the current release, and watches it
//! (`rollout`, `health`). Between commits it looks for changes by hand (`drift`). Other branches can get a deploy each (`previews`).
//!
//! Guarantees: one commit at a time, in the order of the branch. Objects and the deploy's state change in the same
//! transaction, so another leader continues where this one stopped. A rollback needs nothing but the store. An object
//! belongs to at most one deploy.
//!
//! Caveats: a rollback restores definitions and files, not the data that the failed version has changed.

mod amend;
mod archive;
mod changes;
mod commands;
mod deploy;
pub mod domains;
mod doubt;
mod drift;
mod edit;
pub(crate) mod error;
mod firewall;
mod health;
mod history;
mod inputs;
mod neighbours;
mod nodes;
mod operation;
mod previews;
mod privileges;
mod problems;
mod request;
mod rollout;
mod running;
pub mod settings;
mod sharing;
pub mod sites;
mod sizes;
mod splits;
mod status;
mod step;
mod upload;
pub mod variables;
mod written;

pub use amend::{check_size, groups_without};
pub use deploy::Deploy;
pub use error::{AppError, Reason, ReleaseError};
pub use health::Health;
pub use history::{Fetched, next_to_build};
pub use inputs::{ReleaseInputs, rootless_user};
pub use operation::{Operation, scale_group};
pub use previews::is_of_preview;
pub use privileges::MissingPrivileges;
pub use problems::problems;
pub use request::Request;
pub use splits::SplitData;
pub use status::{DeployDetails, DeployStatus, Progress};
pub use step::Step;
pub use upload::{Upload, UploadSettings};

use edit::Edit;
use regrow_model::app::AppState;
use regrow_model::{CauseId, Digest, Plan, Time, View};

/// The next step of each deploy: records only.
pub fn plan(view: &View, now: Time) -> Plan {
    let mut plan = Plan::default();
    for deploy in Deploy::all(view) {
        let rollout = deploy.state.rollout.as_ref();
        let new_cause = || CauseId::new(now, Digest::of_json(deploy.name).number());
        let mut edit = Edit::new(deploy, rollout.map_or_else(new_cause, |rollout| rollout.cause.clone()), now);
        match (rollout, &deploy.state.back) {
            (Some(rollout), _) => rollout::advance(&mut edit, rollout),
            (None, Some(back)) => rollout::start_return(&mut edit, back),
            (None, None) => match health::late_failure(deploy).zip(deploy.back_to(None).ok()) {
                Some((why, earlier)) => rollout::withdraw(&mut edit, &why, earlier),
                None => drift::follow(&mut edit),
            },
        }
        edit.add_to(&mut plan);
    }
    plan
}

/// Whether [`plan`] follows instances, templates and proxies, as a rollout does. Drift waits for the end of a pause.
pub fn is_watching(view: &View) -> bool {
    let is_active = |state: &AppState| {
        let awaits_resume = view.pause.is_some() && !state.drift.is_empty();
        state.rollout.is_some() || state.back.is_some() || awaits_resume
    };
    view.app_states.values().any(|state| is_active(state))
}
