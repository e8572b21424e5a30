//! The part of a trial that runs inside its sandbox: it starts the app, and asks it for a page.

use crate::error::Result;
use crate::program;
use serde::{Deserialize, Serialize};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, TcpStream};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The port of an app in a trial and in its container.
pub(crate) const PORT: u16 = 8080;

const POLL: Duration = Duration::from_millis(100);
/// An app may answer with an error for so long while it starts.
const WARM_UP: Duration = Duration::from_secs(2);

/// The behaviour of a process.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Behaviour {
    /// With this status.
    Answered(u16),
    /// With its exit code.
    Ended(Option<i32>),
    /// It still runs, and has not responded.
    Silent,
}

/// The process is left running: it ends with the sandbox.
pub fn probe(command: &mut Command, path: &str, within: Duration) -> Result<Behaviour> {
    let mut child = program::spawn(command.stdin(Stdio::null()).stdout(std::io::stderr()))?;
    let mut end = Instant::now() + within;
    let mut last = Behaviour::Silent;
    while Instant::now() < end {
        match (status(path, within), child.try_wait()) {
            (Some(status @ ..500), _) => return Ok(Behaviour::Answered(status)),
            (Some(status), _) => (end, last) = (end.min(Instant::now() + WARM_UP), Behaviour::Answered(status)),
            (None, Ok(Some(ended))) => return Ok(Behaviour::Ended(ended.code())),
            (None, _) => {}
        }
        std::thread::sleep(if matches!(last, Behaviour::Silent) { POLL } else { WARM_UP / 2 });
    }
    Ok(last)
}

fn status(path: &str, within: Duration) -> Option<u16> {
    let addresses: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    let mut stream = addresses.into_iter().find_map(|address| TcpStream::connect((address, PORT)).ok())?;
    stream.set_read_timeout(Some(within)).ok()?;
    // As behind a proxy, so that the page is rendered and not redirected.
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-Proto: https\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut start = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut start).ok()?;
    str::from_utf8(&start).ok()?.strip_prefix("HTTP/")?.split_once(' ')?.1.parse().ok()
}
