use super::cache::Cache;
use super::responder::{Reply, Responder, Transport};
use hickory_proto::op::{Edns, Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use regrow_agent::config::dns::{AMPLIFICATION_MAX, DnsConfig};
use regrow_model::key::Record;
use regrow_model::registry::{Check, Health, Host, Id, RegisteredNode, Registration};
use regrow_model::{Revision, View};
use regrow_scheduler::registry::Catalog;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const STRANGER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// A few services on the node `db.eu`, and `big` with so many endpoints.
fn responder(big: u32, forwarders: &[&str]) -> Responder {
    let (mut view, node) = (View::default(), Id::derived("db.eu"));
    let external = Some(Host { address: "10.0.0.1".to_owned(), ..Host::default() });
    view.put(
        Record::RegisteredNode(node.clone(), Box::new(RegisteredNode { external, ..Default::default() })),
        Revision(1),
    );
    let mut add = |service: &str, address: &str, port, tag: &str, health| {
        let checks = [(Id::derived("c"), Check::fixed("", health, "").into())].into();
        let (id, address) = (Id::derived(format!("{service}{address}{port}")), Some(address.to_owned()));
        let tags = vec![tag.to_owned()];
        let registration = Registration { address, port, tags, checks, ..Registration::new(Id::derived(service)) };
        view.put(Record::Registration(node.clone(), id, Box::new(registration)), Revision(2));
    };
    add("Web", "10.0.0.1", 80, "v1.2", Health::Passing);
    add("web", "10.0.0.1", 81, "a", Health::Passing);
    add("web", "10.0.0.2", 80, "b", Health::Warning);
    add("web", "10.0.0.3", 80, "c", Health::Critical);
    add("six", "fd00::1", 80, "a", Health::Passing);
    add("far", "db.example", 80, "a", Health::Passing);
    add("loop", "loop.service.consul", 80, "a", Health::Passing);
    (0..big).for_each(|n| add("big", &Ipv4Addr::from_bits(0x0a01_0000 + n).to_string(), 80, "a", Health::Passing));
    let forwarders = forwarders.iter().map(|address| address.parse().unwrap()).collect();
    let config = DnsConfig { datacenter: "dc1".to_owned(), ttl: 7, forwarders, ..DnsConfig::default() };
    Responder::new(config, tokio::sync::watch::channel(Arc::new(Catalog::of(&view))).1, node)
}

fn query(question: &str, payload: Option<u16>) -> Vec<u8> {
    let (kind, name) = question.split_once(' ').unwrap();
    let mut message = Message::query();
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind.parse().unwrap()));
    message.edns = payload.map(|payload| Edns::new().set_max_payload(payload).clone());
    message.to_vec().unwrap()
}

fn ask(responder: &Responder, packet: &[u8], from: IpAddr, transport: Transport) -> Option<(Message, usize)> {
    let Reply::Ready(response) = responder.reply(packet, from, transport)? else { panic!("it is forwarded") };
    response.encode().map(|bytes| (Message::from_vec(&bytes).unwrap(), bytes.len()))
}

/// Each form of a name; and that a negative answer has the SOA record with its time to live.
#[test]
fn names() {
    let responder = responder(0, &[]);
    for (question, expected) in [
        ("A web.service.consul", "10.0.0.1, 10.0.0.2"),
        ("A wEb.Service.DC1.regrow", "10.0.0.1, 10.0.0.2"),
        ("AAAA six.service.consul", "fd00::1"),
        ("SRV v1.2.web.service.consul", "1 1 80 db.eu.node.dc1.consul., 10.0.0.1"),
        ("SRV _web._b.service.regrow", "1 1 80 0a000002.addr.dc1.regrow., 10.0.0.2"),
        ("SRV _far._tcp.service.consul", "1 1 80 db.example."),
        ("A far.service.consul", "db.example."),
        ("A 0a000002.addr.dc1.consul", "10.0.0.2"),
        ("A db.eu.node.consul", "10.0.0.1"),
        ("NS consul", "10.0.0.1, ns.consul."),
        ("SOA consul", "ns.consul. hostmaster.consul. 2 3600 600 86400 7"),
        ("PTR 1.0.0.10.in-addr.arpa", "db.eu.node.dc1.consul."),
        ("PTR 2.0.0.10.in-addr.arpa", "web.service.dc1.consul."),
        ("AAAA web.service.consul", "NoError"),
        ("A service.consul", "NoError"),
        ("A _tcp.service.consul", "NoError"),
        ("A 2.web.service.consul", "NoError"),
        ("A eu.node.consul", "NoError"),
        ("A c.web.service.consul", "NXDomain"),
        ("A web.service.dc2.consul", "NXDomain"),
        ("A example.org", "Refused"),
        ("AXFR consul", "Refused"),
    ] {
        let (answer, _) = ask(&responder, &query(question, None), STRANGER, Transport::Udp).unwrap();
        let mut records: Vec<String> =
            answer.answers.iter().chain(&answer.additionals).map(|it| it.data.to_string()).collect();
        records.sort();
        let is_negative = records.is_empty() && answer.response_code != ResponseCode::Refused;
        assert_eq!(is_negative, answer.authorities.iter().any(|it| it.record_type() == RecordType::SOA), "{question}");
        assert!(answer.all_sections().all(|record| record.ttl == 7) && !answer.truncation, "{question}");
        let found = if records.is_empty() { format!("{:?}", answer.response_code) } else { records.join(", ") };
        assert_eq!(found, expected, "{question}");
    }
}

/// An answer fills most of the room that its client has, each SRV record keeps its address, and the choice changes.
#[test]
fn large_answers_are_cut() {
    let responder = responder(1200, &[]);
    for (payload, from, transport, room) in [
        (None, LOCAL, Transport::Udp, 512),
        (Some(8192), LOCAL, Transport::Udp, 8192),
        (Some(8192), STRANGER, Transport::Udp, 47 * AMPLIFICATION_MAX),
        (None, STRANGER, Transport::Tcp, 65_535),
    ] {
        let (answer, bytes) = ask(&responder, &query("SRV big.service.consul", payload), from, transport).unwrap();
        assert!((room / 2..=room).contains(&bytes), "{bytes} of {room}");
        assert_eq!((answer.truncation, answer.answers.len()), (transport == Transport::Udp, answer.additionals.len()));
    }
    let all = || ask(&responder, &query("A big.service.consul", None), LOCAL, Transport::Tcp).unwrap().0.answers;
    assert_eq!(all().len(), 1200);
    assert_ne!(all(), all());
}

/// Any packet from an untrusted address gets no answer, or a well-formed one of bounded size. Nothing is forwarded.
#[test]
fn damaged_queries_are_not_amplified() {
    let (responder, mut random) = (responder(40, &["127.0.0.1:1"]), fastrand::Rng::with_seed(1));
    let questions = ["ANY big.service.consul", "SRV big.service.consul", "A loop.service.consul", "NS .", "SOA consul"];
    let mut codes = std::collections::HashSet::new();
    for _ in 0..20_000 {
        let mut packet = query(random.choice(questions).unwrap(), random.bool().then_some(u16::MAX));
        for _ in 0..random.usize(..4) {
            let at = random.usize(..packet.len());
            packet[at] = if random.bool() { random.u8(..) } else { 0xc0 };
        }
        packet.resize([random.usize(..60), 2000].get(random.usize(..10)).copied().unwrap_or(packet.len()), 0);
        let Some((answer, bytes)) = ask(&responder, &packet, STRANGER, Transport::Udp) else { continue };
        assert!(bytes <= packet.len() * AMPLIFICATION_MAX && packet[2] & 0x80 == 0, "{packet:?}");
        assert!(packet.len() < 2000 || answer.response_code == ResponseCode::FormErr);
        codes.insert(u16::from(answer.response_code));
    }
    assert_eq!(codes, [0, 1, 3, 4, 5, 16].into());
}

/// A kept answer has the id of its query and each endpoint first at times, until the catalog changes.
#[test]
fn the_cache_rotates_and_forgets() {
    let (responder, changes) = (responder(5, &[]), tokio::sync::watch::Sender::default());
    let (mut cache, new_query) = (Cache::new(changes.subscribe()), || query("SRV big.service.consul", None));
    let Some(Reply::Ready(response)) = responder.reply(&new_query(), LOCAL, Transport::Udp) else { panic!() };
    cache.encode(&new_query(), response);
    let mut first = std::collections::HashSet::new();
    for query in std::iter::repeat_with(new_query).take(200) {
        let answer = Message::from_vec(cache.get(&query).unwrap()).unwrap();
        assert_eq!((&answer.id.to_be_bytes()[..], answer.additionals.len()), (&query[..2], 5));
        first.insert(answer.answers[0].data.to_string());
    }
    assert_eq!(first.len(), 5);
    changes.send_replace(Arc::default());
    assert_eq!(cache.get(&new_query()), None);
}
