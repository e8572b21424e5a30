//! Ports and MTU, from one node to its peers. The peers report the other direction.

use super::finding::Finding;
use regrow_text::counted;

use super::peers::Service;
use std::net::SocketAddr;

/// What a node found on the way to one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The peer's name.
    pub peer: String,
    /// Its gossip port. `None`: the two share no gossip.
    pub udp: Option<(SocketAddr, Udp)>,
    /// One of the two is a worker, so they need none.
    pub has_worker: bool,
    /// Its TCP ports.
    pub tcp: Vec<(SocketAddr, Service, Tcp)>,
}

/// The result of pings over UDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Udp {
    /// A small ping was answered.
    Answered(Mtu),
    /// The peer says over TCP that no ping arrived.
    RequestLost,
    /// The peer says over TCP that it has answered.
    ReplyLost,
    /// No answer came, and the peer cannot say why.
    Unanswered,
}

/// The result of large pings. Sizes are those of IP packets, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mtu {
    /// Packets as large as the route allows arrive.
    Works,
    /// Large packets are lost, and the sender is not notified.
    BlackHole {
        /// What the route allows.
        route: usize,
        /// The largest common MTU that works.
        working: Option<usize>,
    },
    /// The kernel does not show the route's MTU.
    Unknown,
}

/// The result of connecting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tcp {
    /// The port is open.
    Connected,
    /// Nothing listens, or a firewall rejects.
    Refused,
    /// A timeout or another error.
    Failed(String),
}

/// Judges the links that start at node `from`.
pub fn judge(from: &str, links: &[Link]) -> Vec<Finding> {
    let faults: Vec<Vec<Finding>> = links.iter().map(|link| faults(from, link)).collect();
    let sound = faults.iter().filter(|faults| faults.is_empty()).count();
    let what = if links.iter().any(|link| link.has_worker) { "connections" } else { "UDP, TCP and full-size packets" };
    let summary = format!("{what} get from {from} to {}", counted(sound, "peer"));
    (sound > 0).then(|| Finding::ok(summary)).into_iter().chain(faults.into_iter().flatten()).collect()
}

/// What is wrong with one link.
pub fn faults(from: &str, link: &Link) -> Vec<Finding> {
    let to = &link.peer;
    let udp = match link.udp {
        Some((address, Udp::Unanswered)) if link.tcp.iter().all(|(.., result)| *result != Tcp::Connected) => {
            return vec![silent(from, link, address)];
        }
        Some((address, result)) => udp(from, to, address, result),
        None if link.has_worker => None,
        None => Some(
            Finding::note(format!("cannot check UDP and MTU from {from} to {to}: they do not gossip with each other"))
                .with_fix("start both agents with --gossip IP:7946, and open that port for UDP and TCP"),
        ),
    };
    let tcp = link.tcp.iter().filter_map(|(address, service, result)| tcp(from, to, *address, *service, result));
    udp.into_iter().chain(tcp).collect()
}

/// One finding instead of one for each port.
fn silent(from: &str, link: &Link, gossip: SocketAddr) -> Finding {
    let (to, ip, udp) = (&link.peer, gossip.ip(), gossip.port());
    let tcp = link.tcp.iter().map(|(address, ..)| address.port().to_string()).collect::<Vec<_>>().join(", ");
    Finding::problem(format!("no port answers from {from} to {to} at {ip}: UDP {udp}; TCP {tcp}"))
        .with_fix(format!("on {to}: systemctl start regrow; if it runs, open these ports in the firewall"))
}

fn udp(from: &str, to: &str, address: SocketAddr, result: Udp) -> Option<Finding> {
    let path = format!("UDP from {from} to {to} at {address} (gossip)");
    let open = || open_port(to, "udp", address);
    Some(match result {
        Udp::Answered(result) => return mtu(from, to, address, result),
        Udp::RequestLost => Finding::problem(format!("{path} does not arrive")).with_fix(open()),
        Udp::Unanswered => Finding::problem(format!("{path} gets no answer: the port is blocked, or the agent hangs"))
            .with_fix(format!("{}; if the agent hangs: systemctl restart regrow", open())),
        Udp::ReplyLost => {
            let (program, ip, port) = (iptables(address), address.ip(), address.port());
            Finding::problem(format!("{path} arrives, but the replies from {to} to {from} are lost"))
                .with_fix(format!("on {from}: {program} -I INPUT -p udp -s {ip} --sport {port} -j ACCEPT"))
        }
    })
}

fn mtu(from: &str, to: &str, address: SocketAddr, result: Mtu) -> Option<Finding> {
    let (route, working) = match result {
        Mtu::Works => return None,
        Mtu::Unknown => return Some(Finding::note(format!("cannot read the MTU of the route from {from} to {to}"))),
        Mtu::BlackHole { route, working } => (route, working),
    };
    let (ip, text) = (address.ip(), format!("MTU: packets of {route} bytes from {from} to {to} are lost"));
    let device = format!(r"$(ip route get {ip} | grep -o 'dev \S*')");
    Some(match working {
        Some(bytes) => Finding::problem(format!("{text}; {bytes} bytes arrive"))
            .with_fix(format!("on {from}: ip link set {device} mtu {bytes}; set the same MTU on its whole subnet")),
        None => Finding::problem(text).with_fix(format!("on {from}, find the hop that drops them: tracepath -n {ip}")),
    })
}

fn tcp(from: &str, to: &str, address: SocketAddr, service: Service, result: &Tcp) -> Option<Finding> {
    let path = format!("TCP from {from} to {to} at {address} ({})", service.as_str());
    let open = open_port(to, "tcp", address);
    match result {
        Tcp::Connected => None,
        Tcp::Refused => Some(
            Finding::problem(format!("{path} is refused"))
                .with_fix(format!("on {to}: systemctl start regrow; if its agent already runs, then {open}")),
        ),
        Tcp::Failed(why) => Some(Finding::problem(format!("{path} fails: {why}")).with_fix(open)),
    }
}

fn open_port(node: &str, protocol: &str, address: SocketAddr) -> String {
    let (program, ip, port) = (iptables(address), address.ip(), address.port());
    format!("on {node}: {program} -I INPUT -p {protocol} -d {ip} --dport {port} -j ACCEPT")
}

fn iptables(address: SocketAddr) -> &'static str {
    if address.is_ipv4() { "iptables" } else { "ip6tables" }
}
