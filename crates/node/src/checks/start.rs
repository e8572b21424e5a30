//! The additions to the checks of an instance that has not been healthy yet.

use super::site::{self, SiteError};
use crate::provider::docker::Containers;
use regrow_model::InstanceId;
use regrow_model::app::{SiteRequest, StartChecks};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::time::Instant;

/// The first request often loads the whole app.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Each failed request may write a stack trace into the app's log.
const FAILURE_PAUSE: Duration = Duration::from_millis(500);
/// A search for listeners reads all processes of the machine.
const SEARCH_PERIOD: Duration = Duration::from_secs(3);

/// Explains a failed check by the addresses that the process listens on instead.
pub(super) struct ListenerSearch {
    searched_at: Instant,
    finding: Option<String>,
}

/// Whether an instance with an open port works, and the reason. `None`: that cannot be found out now.
pub(super) async fn run(
    checks: &StartChecks,
    authority: &str,
    containers: &Containers,
    instance: &InstanceId,
    incarnation: u64,
) -> Option<(bool, String)> {
    let mut result = containers.run_healthcheck(instance, incarnation).await?;
    if let ((true, _), Some(page)) = (&result, &checks.request) {
        let failure = |why| (false, format!("GET {} {why}; if that is intended, give the group a `check`", page.path));
        result = match site::visit(page, &format!("http://{authority}"), REQUEST_TIMEOUT).await {
            // The page of an error can show anything, so it is left out.
            Ok(status) if SiteRequest::is_error(status) => failure(format!("gets status {status}")),
            Ok(status) => (true, format!("GET {} gets status {status}", page.path)),
            Err(SiteError::NoResponse(why)) => failure(format!("gets no response ({why})")),
            Err(error @ SiteError::EndlessRedirect) => (false, format!("GET {}: {error}", page.path)),
        };
    }
    if let (false, _) = result {
        tokio::time::sleep(FAILURE_PAUSE).await;
    }
    Some(result)
}

impl ListenerSearch {
    pub(super) fn new() -> ListenerSearch {
        ListenerSearch { searched_at: Instant::now(), finding: None }
    }

    pub(super) async fn finding(&mut self, pid: u32, address: &str, port: u16) -> Option<String> {
        if self.searched_at.elapsed() >= SEARCH_PERIOD {
            let expected = SocketAddr::new(address.parse::<IpAddr>().ok()?, port);
            let listeners = tokio::task::spawn_blocking(move || crate::port::listeners_of_session(pid)).await.ok()?;
            self.finding = mismatch(&listeners, expected);
            self.searched_at = Instant::now();
        }
        self.finding.clone()
    }
}

fn mismatch(listeners: &[SocketAddr], expected: SocketAddr) -> Option<String> {
    let on_port = || listeners.iter().filter(|listener| listener.port() == expected.port());
    if on_port().any(|listener| listener.ip().is_unspecified() || listener.ip() == expected.ip()) {
        return None;
    }
    let right_address = format!("$ADDRESS ({}) or 0.0.0.0", expected.ip());
    if let Some(other) = on_port().next() {
        return Some(format!("the program listens only on {}: use {right_address}", other.ip()));
    }
    let other = listeners.first()?;
    let wrong_port = format!("the program listens on port {}: use $PORT ({})", other.port(), expected.port());
    let has_right_address = other.ip().is_unspecified() || other.ip() == expected.ip();
    Some(if has_right_address {
        wrong_port
    } else {
        format!("{wrong_port}, and {right_address} in place of {}", other.ip())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_of_a_listener_is_named() {
        let check = |listener: &str| {
            mismatch(&[listener.parse().expect("an address")], "10.0.0.1:20000".parse().expect("an address"))
        };
        assert_eq!(check("0.0.0.0:20000"), None);
        assert_eq!(check("0.0.0.0:80").as_deref(), Some("the program listens on port 80: use $PORT (20000)"));
        assert_eq!(
            check("127.0.0.1:80").as_deref(),
            Some(
                "the program listens on port 80: use $PORT (20000), and $ADDRESS (10.0.0.1) or 0.0.0.0 in place of 127.0.0.1"
            )
        );
    }
}
