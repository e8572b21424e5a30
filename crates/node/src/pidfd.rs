//! A handle on a process that the kernel makes ready when it ends (pidfd_open(2)).

use crate::proc;
use regrow_model::process::ProcessId;
use rustix::process::{PidfdFlags, pidfd_open};
use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// How often a process is looked at that cannot be watched, and a watch is tried again.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A process that is waited for, whoever its parent is.
#[derive(Debug)]
pub struct Pidfd(AsyncFd<OwnedFd>);

impl Pidfd {
    /// Of the very process; `None`: it has ended before. An error says nothing about the process.
    pub fn open(process: ProcessId) -> io::Result<Option<Pidfd>> {
        let pidfd = match Pidfd::of_child(process.pid) {
            Ok(pidfd) => pidfd,
            Err(source) if proc::is_gone(&source) => return Ok(None),
            Err(source) => return Err(source),
        };
        // Asked behind the opening: the handle is on this process and no other.
        Ok(proc::find(process)?.then_some(pidfd))
    }

    /// Of a child that has not been asked for yet, so that its pid cannot be another's.
    #[expect(unsafe_code, reason = "tokio has no safe way to register a descriptor that is not one of its own types")]
    pub fn of_child(pid: u32) -> io::Result<Pidfd> {
        let pidfd: OwnedFd = pidfd_open(crate::signal::pid(pid), PidfdFlags::empty())?;
        // SAFETY: an `OwnedFd` is open and stays the same descriptor for as long as it lives, and the `AsyncFd` owns it.
        let registered = unsafe { AsyncFd::register_with_interest(pidfd, Interest::READABLE) };
        Ok(Pidfd(registered?))
    }

    /// Waits for the end of the process.
    pub async fn ended(&self) {
        if self.0.readable().await.is_err() {
            // The runtime ends, and the process does not.
            std::future::pending::<()>().await;
        }
    }
}

/// Waits for the end of the very process. While it cannot be watched, as when open files have run out, it is looked at.
pub(crate) async fn ended(process: ProcessId) {
    loop {
        match Pidfd::open(process) {
            Ok(Some(pidfd)) => return pidfd.ended().await,
            Ok(None) => return,
            Err(_) if !proc::is_alive(process) => return,
            Err(_) => tokio::time::sleep(LOOK_EVERY).await,
        }
    }
}
