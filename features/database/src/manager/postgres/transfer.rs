//! Ends a pg_rewind or a pg_basebackup that waits for a former primary.
//!
//! The kernel of a machine that hangs keeps its connections alive, and Patroni sets these programs no time limit. The new primary
//! may have no other replica, and so acknowledge nothing. To Patroni a kill looks like a broken connection: it turns to the new primary.

use crate::decide::settings::Settings;
use crate::decide::transfer::Transfer;
use regrow_client::exit::say;
use regrow_model::InstanceId;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, DirEntry};

/// Those that ran at one moment.
pub(super) struct Transfers(Vec<(Pid, Transfer)>);

impl Transfers {
    /// The sandbox shows only this instance's processes.
    pub(super) fn running() -> Transfers {
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        Transfers(processes.filter_map(|process| transfer_of(&process)).collect())
    }

    /// `primary`: a member that took writes after that moment.
    pub(super) fn kill_outdated(self, settings: &Settings, primary: &InstanceId) {
        for (pid, transfer) in self.0 {
            let Some(former) = transfer.former_primary(&settings.members, primary) else { continue };
            if kill_process(pid, Signal::KILL).is_ok() {
                say(format!("regrow: {former} is no longer the primary, so {} from it was killed", transfer.program));
            }
        }
    }
}

fn transfer_of(process: &DirEntry) -> Option<(Pid, Transfer)> {
    let pid = Pid::from_raw(process.file_name().to_str()?.parse().ok()?)?;
    let command_line = fs::read_to_string(process.path().join("cmdline")).ok()?;
    Some((pid, Transfer::of(&command_line)?))
}
