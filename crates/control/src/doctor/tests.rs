//! Tables of facts and their findings.

use super::Severity::{self, Note, Problem};
use super::clock::{self, Offset};
use super::denials::{self, AuditLog, SecurityModule};
use super::links::{self, Link, Mtu, Tcp, Udp};
use super::names::{self, Lookup, NameSource};
use super::peers::{self, Peer, SAMPLE_SIZE, Service};
use super::resources::{self, Capacity, Disk, OpenFiles};
use super::{Finding, Unreadable};
use regrow_model::Time;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const IP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));

#[track_caller]
fn check(findings: &[Finding], severity: Severity, text: &str) {
    let [finding] = findings else { panic!("expected one finding with {text:?}: {findings:?}") };
    assert!(finding.severity == severity && finding.text.contains(text), "expected {text:?}: {finding:?}");
    assert!(severity != Problem || finding.fix.is_some(), "no fix: {finding:?}");
}

#[test]
fn the_median_blames_the_minority() {
    for (ahead_ms, severity, text) in [
        (&[][..], Note, "cannot check"),
        (&[2, -1_900_000], Severity::Ok, "+0 ms"),
        (&[1, 2, -1_900_000], Severity::Ok, "+1 ms"),
        (&[1_000, 1_000], Severity::Ok, "+1000 ms"),
        (&[i64::MIN, i64::MAX], Severity::Ok, "+0 ms"),
        (&[1_900_000, 1_900_002], Problem, "1900.0 s ahead of the cluster"),
        (&[-5_000], Problem, "5.0 s behind the only other clock"),
        (&[0, 5_000, 5_000], Problem, "5.0 s ahead"),
    ] {
        check(&[clock::skew(Offset::median(ahead_ms))], severity, text);
    }
    assert_eq!(Offset::of_peer(-5_000, &[0]), Some(Offset { ahead_ms: 5_000, peers: 2 }));
    assert_eq!(Offset::of_peer(5_000, &[5_000]), Some(Offset { ahead_ms: 0, peers: 2 }));
}

#[test]
fn links_name_direction_protocol_and_port() {
    let (address, works) = (SocketAddr::new(IP, 7946), Some(Udp::Answered(Mtu::Works)));
    let black_hole = Udp::Answered(Mtu::BlackHole { route: 1500, working: Some(1400) });
    for (udp, tcp, severity, text) in [
        (works, Tcp::Connected, Severity::Ok, "from a to 1 peer"),
        (None, Tcp::Connected, Note, "do not gossip"),
        (works, Tcp::Refused, Problem, "TCP from a to b at 10.0.0.2:7946 (gossip) is refused"),
        (Some(Udp::RequestLost), Tcp::Connected, Problem, "UDP from a to b at 10.0.0.2:7946 (gossip) does not arrive"),
        (Some(Udp::ReplyLost), Tcp::Connected, Problem, "replies from b to a are lost"),
        (Some(Udp::Unanswered), Tcp::Connected, Problem, "gets no answer"),
        (Some(Udp::Unanswered), Tcp::Refused, Problem, "UDP 7946; TCP 7946"),
        (Some(black_hole), Tcp::Connected, Problem, "1500 bytes from a to b are lost; 1400 bytes arrive"),
    ] {
        let (udp, tcp) = (udp.map(|udp| (address, udp)), vec![(address, Service::Gossip, tcp)]);
        check(&links::judge("a", &[Link { peer: "b".into(), udp, has_worker: false, tcp }]), severity, text);
    }
}

#[test]
fn samples_are_bounded_and_go_both_ways() {
    for size in [1, 3, 17, 18, 33, 1_000] {
        let peer = |number| Peer { name: format!("{number:04}"), address: Some(IP), ..Peer::default() };
        let sample = |own: usize| -> Vec<usize> {
            let others: Vec<Peer> = (0..size).filter(|number| *number != own).map(peer).collect();
            peers::sample(&others, &peer(own).name).iter().map(|peer| peer.name.parse().expect("a number")).collect()
        };
        for own in [0, size / 2, size - 1] {
            assert_eq!(sample(own).len(), SAMPLE_SIZE.min(size - 1));
            assert!(sample(own).into_iter().all(|other| sample(other).contains(&own)), "{own} of {size}");
        }
    }
}

#[test]
fn only_names_that_the_agent_needs_are_problems() {
    for (source, addresses, severity, text) in [
        (NameSource::Node(IP), Ok(vec![IP]), Severity::Ok, "1 name"),
        (NameSource::Node(IP), Ok(vec![Ipv4Addr::LOCALHOST.into()]), Note, "b resolves to 127.0.0.1"),
        (NameSource::Node(IP), Err(Unreadable::failed("unknown")), Note, "do not resolve: b"),
        (NameSource::Flag("--store"), Err(Unreadable::failed("unknown")), Problem, "b, which is in --store"),
    ] {
        check(&names::judge(&[Lookup { name: "b".into(), source, addresses }]), severity, text);
    }
}

#[test]
fn only_exhausted_resources_are_problems() {
    let left = |free, total| Capacity { free, total };
    let files = |agent, system| resources::open_files(Ok(OpenFiles { pid: 7, agent, system }));
    let disk = |free, inodes, is_read_only| {
        resources::disk("/data", Ok(Disk { bytes: left(free, 100 << 30), inodes, is_read_only }))
    };
    for (finding, severity, text) in [
        (files(left(9_000, 9_030), None), Severity::Ok, "30 of at most 9030"),
        (files(left(1_000, 1_024), None), Note, "limit is low"),
        (files(left(24, 1_024), None), Problem, "1000 of at most 1024"),
        (files(left(9_000, 9_030), Some(left(1, 100))), Problem, "the machine has 99"),
        (disk(50 << 30, left(0, 0), false), Severity::Ok, "50.0 GiB of 100 GiB"),
        (disk(1 << 30, left(0, 0), false), Note, "only 1.0 GiB"),
        (disk(1 << 20, left(0, 0), false), Problem, "only 1.0 MiB"),
        (disk(50 << 30, left(3, 9_000), false), Problem, "3 inodes"),
        (disk(50 << 30, left(0, 0), true), Problem, "read-only"),
        (resources::memory(Ok(left(1 << 30, 16 << 30))), Note, "only 1.0 GiB"),
        (resources::memory(Ok(left(1 << 20, 16 << 30))), Problem, "only 1.0 MiB"),
        (resources::memory(Err(Unreadable::failed("no /proc"))), Note, "cannot check memory"),
        (clock::synchronisation(Ok(false)), Note, "not synchronised"),
    ] {
        check(&[finding], severity, text);
    }
}

#[test]
fn recent_enforced_denials_are_reported() {
    use SecurityModule::{AppArmor, SeLinux};
    let avc = r#"type=AVC msg=audit(9000.1:4): avc:  denied  { read } for  pid=7 comm="regrow" name="a" permissive=0"#;
    let profile = r#"audit: type=1400 audit(9000.1:4): apparmor="DENIED" operation="open" name="/etc/a" comm="named""#;
    for (module, records, severity, text) in [
        (
            SeLinux,
            Ok(format!("{avc}\n{avc}")),
            Problem,
            "regrow access 2 times in the last hour, most recently: read a",
        ),
        (SeLinux, Ok(avc.replace("permissive=0", "permissive=1")), Severity::Ok, "no denial"),
        (SeLinux, Ok(avc.replace("9000", "1000")), Severity::Ok, "no denial"),
        (AppArmor, Ok(profile.to_owned()), Note, "open /etc/a"),
        (AppArmor, Ok(profile.replace("/etc", "/data")), Problem, "denied named"),
        (AppArmor, Err(Unreadable::failed("not permitted")), Note, "cannot check denials by AppArmor"),
    ] {
        check(&denials::judge(Some(AuditLog { module, records }), "/data", Time(10_000_000)), severity, text);
    }
}
