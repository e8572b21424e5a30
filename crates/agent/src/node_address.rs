//! The address at which this node's instances listen, if `--address` does not give it.
//!
//! Other nodes send traffic there. So an agent that other machines can join never uses loopback.

use super::gossip::source_address;
use crate::config::Settings;
use regrow_client::exit::Failure;
use regrow_client::keys::{self, Folder, certificate_info, certificates};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

/// How long the names of the store and of members may take to resolve.
const RESOLVE_MAX: Duration = Duration::from_secs(5);

/// The discard port (RFC 863), to look up a route. Nothing is sent.
const NO_PORT: u16 = 9;

/// The address and, unless it was given or this machine is alone, the reason for it.
///
/// # Errors
/// Other machines can join, and no address is found that they could use.
pub(super) async fn choose(settings: &Settings) -> Result<(IpAddr, Option<String>), Failure> {
    if let Some(address) = settings.address {
        return Ok((address, None));
    }
    let gossip = settings.gossip.as_ref();
    let listeners = [
        ("--advertise", gossip.and_then(|gossip| gossip.advertise)),
        ("--gossip", gossip.map(|gossip| gossip.bind)),
        ("--etcd", settings.etcd),
        ("--http", settings.http),
        ("--etcd-legacy", settings.etcd_legacy),
    ];
    let open = listeners.into_iter().filter_map(|(flag, at)| Some((flag, at?.ip())));
    let open: Vec<(&str, IpAddr)> = open.filter(|(_, ip)| !ip.is_loopback()).collect();
    if let Some((flag, ip)) = open.iter().find(|(_, ip)| is_own(*ip)) {
        return Ok((*ip, Some(format!("{flag} has this address"))));
    }
    let certified = settings.keys.as_ref().map(certified).unwrap_or_default();
    if let Some(ip) = certified.into_iter().find(|ip| is_own(*ip)) {
        return Ok((ip, Some("this node's certificate is for this address".to_owned())));
    }
    let mut others = Vec::new();
    for url in settings.store.iter().flat_map(|store| &store.0) {
        others.extend(resolve("the store", host(url)).await);
    }
    for url in settings.worker.iter().flat_map(|worker| &worker.control.0) {
        others.extend(resolve("the control node", host(url)).await);
    }
    for member in gossip.iter().flat_map(|gossip| &gossip.join) {
        others.extend(resolve("the member", host(member)).await);
    }
    if open.is_empty() && others.is_empty() {
        return Ok((IpAddr::V4(Ipv4Addr::LOCALHOST), None));
    }
    let routes = others.into_iter().map(|(name, ip)| (format!("this node reaches {name} from this address"), ip));
    let default = ("the default route uses this address".to_owned(), None);
    for (why, to) in routes.chain([default]) {
        let found = source_address(to.map(|ip| SocketAddr::new(ip, NO_PORT)));
        if let Some(ip) = found.ok().filter(|ip| is_own(*ip)) {
            return Ok((ip, Some(why)));
        }
    }
    Err(Failure::usage(
        "cannot find the address at which other nodes reach this node's instances: there is no route to them and no \
         default route",
    )
    .with_hint("give it with --address IP; --address 127.0.0.1 if no instance serves other machines"))
}

/// Whether instances can listen there and others can reach them.
fn is_own(ip: IpAddr) -> bool {
    !ip.is_loopback() && !ip.is_unspecified() && UdpSocket::bind((ip, 0)).is_ok()
}

/// The IP addresses in this node's certificate. Files that cannot be read are reported when the listeners open them.
fn certified(folder: &Folder) -> Vec<IpAddr> {
    let info = certificates(&folder.path(keys::NODE)).ok().and_then(|all| certificate_info(all.first()?).ok());
    info.into_iter().flat_map(|info| info.names).filter_map(|name| name.parse().ok()).collect()
}

/// The addresses of a host on another machine, with its name for people. `None` stands for a name that does not resolve
/// now: it cannot be this machine.
async fn resolve(what: &str, host: &str) -> Vec<(String, Option<IpAddr>)> {
    if host.is_empty() {
        return Vec::new();
    }
    let name = format!("{what} {host}");
    match tokio::time::timeout(RESOLVE_MAX, tokio::net::lookup_host((host, NO_PORT))).await {
        Ok(Ok(found)) => found.filter(|at| !at.ip().is_loopback()).map(|at| (name.clone(), Some(at.ip()))).collect(),
        _ => vec![(name, None)],
    }
}

/// The host of `URL`, `HOST:PORT` or `HOST`; empty for a Unix socket.
pub(super) fn host(text: &str) -> &str {
    if text.starts_with("unix:") {
        return "";
    }
    let text = text.split_once("://").map_or(text, |(_, rest)| rest);
    let text = text.split('/').next().unwrap_or_default();
    if let Some((host, _)) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return host;
    }
    match text.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') => host,
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Flags;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: Flags,
    }

    async fn chosen(words: &str) -> Result<(IpAddr, Option<String>), Failure> {
        let folder = tempfile::tempdir().expect("a folder");
        let line = Line::parse_from(["agent", "--insecure"].into_iter().chain(words.split_whitespace()));
        choose(&line.flags.settle(folder.path().to_owned())?).await
    }

    /// An agent that only this machine reaches uses loopback. One that others can join uses another address and says
    /// why, or refuses. `--address` always counts.
    #[tokio::test]
    async fn loopback_is_for_one_machine() {
        let alone = "--store http://127.0.0.1:2379,http://localhost:1 --join 127.0.0.1,[::1]:7946 --etcd 127.0.0.1:0";
        for words in ["", alone] {
            assert_eq!(chosen(words).await, Ok((IpAddr::V4(Ipv4Addr::LOCALHOST), None)), "{words}");
        }
        let joined = ["--http 0.0.0.0:0", "--etcd 0.0.0.0:0", "--gossip 0.0.0.0:0", "--advertise 192.0.2.7"];
        for words in joined.into_iter().chain(["--store http://192.0.2.7:2379", "--join 192.0.2.7"]) {
            match chosen(words).await {
                Ok((ip, why)) => assert!(is_own(ip) && why.is_some(), "{words}: {ip} {why:?}"),
                // A machine without any network.
                Err(failure) => assert!(failure.to_string().contains("--address IP"), "{words}: {failure}"),
            }
            let given = chosen(&format!("{words} --address 127.0.0.1")).await;
            assert_eq!(given, Ok((IpAddr::V4(Ipv4Addr::LOCALHOST), None)), "{words}");
        }
    }

    /// The host in each form of an address.
    #[test]
    fn hosts() {
        for (text, expect) in [
            ("https://db.example:2379/", "db.example"),
            ("http://[2001:db8::1]:2379", "2001:db8::1"),
            ("10.0.0.1:7946", "10.0.0.1"),
            ("2001:db8::1", "2001:db8::1"),
            ("web-1", "web-1"),
            ("unix:/run/store.sock", ""),
        ] {
            assert_eq!(host(text), expect);
        }
    }
}
