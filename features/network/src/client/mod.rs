//! The programs that change the node's network, and the packets that test it.

pub(crate) mod ip;
pub(crate) mod iptables;
pub(crate) mod tcp;
pub(crate) mod udp;
pub(crate) mod wireguard;

use crate::error::NetworkError;
use regrow_node::program;
use std::time::Duration;

const RUN_MAX: Duration = Duration::from_secs(20);
/// The discard port (RFC 863).
const CLOSED_PORT: u16 = 9;

pub(crate) fn may_change() -> Result<(), NetworkError> {
    if regrow_node::links::is_privileged() { Ok(()) } else { Err(NetworkError::NotPrivileged) }
}

/// The output of a program.
async fn run(name: &str, words: &[&str], input: &str) -> Result<String, NetworkError> {
    let package = match name {
        "ip" => "iproute2",
        "wg" => "wireguard-tools",
        "iptables-save" | "iptables-restore" | "ip6tables-save" | "ip6tables-restore" => "iptables",
        other => other,
    };
    match program::output(program::command(name).args(words), input.as_bytes(), RUN_MAX).await {
        Ok(output) => Ok(String::from_utf8_lossy(&output).into_owned()),
        Err(_) if !is_installed(name) => {
            Err(NetworkError::NotInstalled { program: name.to_owned(), package: package.to_owned() })
        }
        Err(why) => Err(NetworkError::Failed { program: name.to_owned(), why }),
    }
}

fn is_installed(name: &str) -> bool {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).any(|folder| folder.join(name).is_file())
}
