//! Tells whether a connection on loopback comes from this user.
//!
//! The cookie alone would not keep other users out: the browser also sends it to their servers on this machine.

use tokio::net::TcpStream;

/// Root counts too, because it can read the user's credentials anyway. An unknown user does not.
#[cfg(target_os = "linux")]
pub(super) async fn is_own(stream: &TcpStream) -> bool {
    regrow_api::access::peer_user(stream).is_some_and(|user| user == 0 || user == rustix::process::geteuid().as_raw())
}

#[cfg(not(target_os = "linux"))]
pub(super) async fn is_own(stream: &TcpStream) -> bool {
    is_listed_by_lsof(stream, rustix::process::geteuid().as_raw()).await
}

/// Whether a process of this user has the other end. macOS has no call for that, but it has `lsof`.
#[cfg(any(test, not(target_os = "linux")))]
async fn is_listed_by_lsof(stream: &TcpStream, user: u32) -> bool {
    let (Ok(ours), Ok(theirs)) = (stream.local_addr(), stream.peer_addr()) else { return false };
    let mut lsof = tokio::process::Command::new(if cfg!(target_os = "macos") { "/usr/sbin/lsof" } else { "lsof" });
    lsof.args(["-nP", "-Fn", "-a", &format!("-u{user}"), &format!("-iTCP@{theirs}")]);
    let name = format!("n{theirs}->{ours}");
    lsof.output().await.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).lines().any(|line| line == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn lsof_finds_only_the_user_who_has_the_other_end() {
        regrow_testing::needs!("lsof");
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("it binds");
        let client = TcpStream::connect(listener.local_addr().expect("an address")).await.expect("it connects");
        let (accepted, _) = listener.accept().await.expect("it accepts");
        let user = rustix::process::geteuid().as_raw();
        assert!(is_listed_by_lsof(&accepted, user).await);
        assert!(!is_listed_by_lsof(&accepted, user + 1).await);
        drop(client);
        assert!(!is_listed_by_lsof(&accepted, user).await, "the tunnel's own end does not count");
    }
}
