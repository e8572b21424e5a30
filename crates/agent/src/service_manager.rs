//! Notifies systemd of the agent's state, for units with `Type=notify`. Protocol: sd_notify(3).

use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// The variable with systemd's socket. It is for the agent alone: nothing that the agent starts gets it.
pub(crate) const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";

/// The time that an agent needs to stop, in addition to the time for its runs of jobs.
const END_MAX: Duration = Duration::from_secs(60);

/// The agent's state.
#[derive(Clone, Copy, Debug)]
pub(super) enum State<'a> {
    /// Its listeners answer, and it looks after its instances.
    Serving,
    /// It does everything that it can without its store. This counts as started, because the stores of a cluster whose
    /// machines start together can be there much later, and systemd would end an agent that is not ready in time.
    WaitingForStore { error: &'a str },
    /// It ends. `drain`: time that runs of jobs may still take.
    Stopping { drain: Duration },
}

impl State<'_> {
    fn message(self) -> String {
        match self {
            State::Serving => "READY=1\nSTATUS=Serving\n".to_owned(),
            State::WaitingForStore { error } => {
                format!("READY=1\nSTATUS=Waiting for the store: {}\n", regrow_client::exit::plain(error))
            }
            State::Stopping { drain } => {
                let longest = (drain + END_MAX).as_micros();
                format!("STOPPING=1\nSTATUS=Stopping\nEXTEND_TIMEOUT_USEC={longest}\n")
            }
        }
    }
}

/// Whether systemd started this agent and waits for its messages.
pub fn is_there() -> bool {
    std::env::var_os(NOTIFY_SOCKET).is_some()
}

/// Tells systemd, if it started this agent. The agent goes on when that fails: systemd then reports a timeout.
pub(super) fn notify(state: State<'_>) {
    let Some(path) = std::env::var_os(NOTIFY_SOCKET) else { return };
    let send = || {
        let address = match path.as_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(&path)?,
        };
        UnixDatagram::unbound()?.send_to_addr(state.message().as_bytes(), &address)
    };
    if let Err(error) = send() {
        tracing::warn!("cannot notify systemd at {}: {error}", path.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An error of several lines cannot add fields of its own.
    #[test]
    fn messages() {
        assert_eq!(State::Serving.message(), "READY=1\nSTATUS=Serving\n");
        let waiting = State::WaitingForStore { error: "refused\nMAINPID=1" }.message();
        assert_eq!(waiting, "READY=1\nSTATUS=Waiting for the store: refused\u{fffd}MAINPID=1\n");
        let stopping = State::Stopping { drain: Duration::from_secs(600) }.message();
        assert!(stopping.starts_with("STOPPING=1\n") && stopping.ends_with("EXTEND_TIMEOUT_USEC=660000000\n"));
    }
}
