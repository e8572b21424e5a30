//! The answers of DNS, from the crate that they are part of.

#[path = "../../../features/consul/src/dns/responder.rs"]
#[allow(dead_code, reason = "here nothing is forwarded")]
mod responder;
#[path = "../../../features/consul/src/dns/zone.rs"]
mod zone;

use crate::config::dns::{AMPLIFICATION_MAX, DnsConfig};
use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::Name;
use regrow_model::key::Record;
use regrow_model::registry::{Host, Id, RegisteredNode, Registration};
use regrow_model::{Revision, View};
use regrow_scheduler::registry::Catalog;
use responder::{Reply, Responder, Transport};
use std::sync::Arc;

/// Answers queries about a few services. A stranger's answer over UDP must stay small.
pub fn answer() -> impl FnMut(&[u8]) {
    let (mut view, node) = (View::default(), Id::derived("db.eu"));
    let external = Some(Host { address: "10.0.0.1".to_owned(), ..Host::default() });
    let registered = RegisteredNode { external, ..Default::default() };
    view.put(Record::RegisteredNode(node.clone(), Box::new(registered)), Revision(1));
    let addresses =
        (1..40).map(|host| format!("10.0.0.{host}")).chain(["fd00::1", "web.service.consul"].map(String::from));
    for address in addresses {
        let (id, address, tags) = (Id::derived(&address), Some(address), vec!["v1.2".to_owned()]);
        let registration = Registration { address, port: 80, tags, ..Registration::new(Id::derived("web")) };
        view.put(Record::Registration(node.clone(), id, Box::new(registration)), Revision(2));
    }
    let config = DnsConfig { datacenter: "dc1".to_owned(), ..DnsConfig::default() };
    let responder = Responder::new(config, tokio::sync::watch::channel(Arc::new(Catalog::of(&view))).1, node);
    move |query| {
        for transport in [Transport::Udp, Transport::Tcp] {
            if let Some(Reply::Ready(response)) = responder.reply(query, [192, 0, 2, 1].into(), transport) {
                let bytes = response.encode().map_or(0, |bytes| bytes.len());
                assert!(transport == Transport::Tcp || bytes <= 512.max(AMPLIFICATION_MAX * query.len()));
            }
        }
    }
}

/// A query for each form of a name.
pub fn samples() -> Vec<Vec<u8>> {
    let questions = [
        ("A", "web.service.consul."),
        ("AAAA", "v1.2.web.service.dc1.regrow."),
        ("SRV", "_web._tcp.service.consul."),
        ("TXT", "db.eu.node.consul."),
        ("ANY", "0a000001.addr.dc1.consul."),
        ("A", "web.query.consul."),
        ("PTR", "1.0.0.10.in-addr.arpa."),
        ("SOA", "consul."),
    ];
    let query = |(number, (kind, name)): (usize, (&str, &str))| {
        let mut message = Message::query();
        message.add_query(Query::query(Name::from_ascii(name).expect("a name"), kind.parse().expect("a type")));
        message.edns = number.is_multiple_of(2).then(|| Edns::new().set_max_payload(4096).clone());
        message.to_vec().expect("a query")
    };
    questions.into_iter().enumerate().map(query).collect()
}
