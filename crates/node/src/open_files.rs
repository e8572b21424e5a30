//! How many files this process may have open.
//!
//! The usual soft limit of 1,024 is there for programs that use `select(2)`. An agent has two open files for each instance
//! and one for each connection, so it takes what the hard limit allows. What it starts gets the limit of before: a program
//! may still use `select`, or close every file up to its limit when it starts.

use rustix::process::{Resource, Rlimit, getrlimit, prlimit, setrlimit};
use std::sync::OnceLock;

/// Most that is taken: some systems have no hard limit worth the name.
const MOST: u64 = 1 << 20;

/// The limits of before [`raise`], when it changed them.
static BEFORE: OnceLock<Rlimit> = OnceLock::new();

/// Raises the soft limit to the hard one. Call it once, early; where it is refused everything stays as it is.
pub fn raise() {
    let before = getrlimit(Resource::Nofile);
    let wanted = before.maximum.unwrap_or(MOST).min(MOST);
    if before.current.is_some_and(|current| current < wanted)
        && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum: before.maximum }).is_ok()
    {
        let _ = BEFORE.set(before);
    }
}

/// Gives a child that has just been started the limit of before.
pub fn restore(pid: u32) {
    if let Some(before) = BEFORE.get() {
        // One that is gone needs no limit.
        let _ = prlimit(Some(crate::signal::pid(pid)), Resource::Nofile, *before);
    }
}
