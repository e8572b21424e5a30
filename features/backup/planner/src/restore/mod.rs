//! Restores: choosing the backups (`choice`, `copy`), the plan that a user confirms (`plan`), and its phases (`progress`).
//! `moves` and `automatic` start the same phases in other ways.

mod adopt;
mod automatic;
mod choice;
mod conflict;
mod copy;
mod moves;
mod pins;
mod plan;
mod progress;
mod target;

pub use automatic::due_restore;
pub use choice::downloads;
pub(super) use moves::start_move;
pub use moves::{MovePlan, MoveRequest, MoveSource, PlannedMove, plan_move, source_of};
pub use plan::{RestorePlan, RestoreRequest, plan};
pub use progress::{RestoreProgress, RestoreWork, next_work};
pub(super) use progress::{advance, start};
