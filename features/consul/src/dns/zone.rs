//! The names in the zones, and their records.

use hickory_proto::rr::rdata::{CNAME, NS, PTR, SOA, SRV, TXT};
use hickory_proto::rr::{Name, RData, RecordType};
use regrow_agent::config::dns::DnsConfig;
use regrow_control::workers::Lookup;
use regrow_model::registry::{Health, Id};
use regrow_scheduler::registry::{Catalog, Endpoint, Node};
use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The data of one record of an answer.
pub(super) struct Found {
    pub(super) data: RData,
    /// The address of the name in `data`, for the additional section.
    pub(super) glue: Option<(Name, IpAddr)>,
    /// Its time to live in seconds, if that is not the usual one.
    pub(super) ttl: Option<u32>,
}

impl From<RData> for Found {
    fn from(data: RData) -> Found {
        Found { data, glue: None, ttl: None }
    }
}

/// One of the zones at one moment.
pub(super) struct Zone<'a> {
    /// One of [`DnsConfig::zones`].
    pub(super) origin: &'a str,
    pub(super) catalog: &'a Catalog,
    pub(super) config: &'a DnsConfig,
    /// The node that answers.
    pub(super) own: &'a Id,
}

impl Zone<'_> {
    /// At most `most` records of a name; `None`: it does not exist. `labels`: those before the origin, in lower case.
    ///
    /// A name with names below it exists, though without records: resolvers ask label by label (RFC 9156), and take
    /// NXDOMAIN for the whole subtree (RFC 8020).
    pub(super) fn find(&self, labels: &[&str], kind: RecordType, most: usize) -> Option<Vec<Found>> {
        let wants = |wanted| kind == wanted || kind == RecordType::ANY;
        match self.without_datacenter(labels) {
            ["service" | "node" | "addr" | "query"] if kind == RecordType::SOA => Some(vec![self.soa().into()]),
            [] if labels.is_empty() && wants(RecordType::SOA) => Some(vec![self.soa().into()]),
            [] if labels.is_empty() && wants(RecordType::NS) => {
                let server = self.name(&["ns"])?;
                let address = self.catalog.nodes.get(self.own).and_then(|node| node.host.address.parse().ok());
                Some(vec![Found { data: RData::NS(NS(server.clone())), glue: Some(server).zip(address), ttl: None }])
            }
            [] | ["service" | "node" | "addr" | "query"] => Some(Vec::new()),
            ["ns"] => Some(node_records(self.catalog.nodes.get(self.own)?, kind)),
            [hex, "addr"] => Some(Vec::from_iter(address_record(from_hex(hex)?, kind))),
            [name @ .., "node"] => match self.catalog.node(&name.join(".")) {
                Some(node) => Some(node_records(node, kind)),
                None => self.catalog.nodes.keys().any(|node| is_below(node.as_str(), name)).then(Vec::new),
            },
            [name @ .., "query"] => self.query(name, kind, most),
            [protocol] | [protocol, "service"] if protocol.starts_with('_') => Some(Vec::new()),
            [name, tag] | [name, tag, "service"] if name.starts_with('_') && tag.starts_with('_') => {
                let tag = [&tag[1..]];
                self.service(&name[1..], if tag == ["tcp"] { &[] } else { &tag }, kind, most)
            }
            [tag @ .., name, "service"] => self.service(name, tag, kind, most),
            _ => None,
        }
    }

    /// The service or node whose records [`Zone::find`] reads for a name.
    pub(super) fn lookup(&self, labels: &[&str]) -> Option<Lookup> {
        let service = |name: &str| Id::new(&name.to_ascii_lowercase()).ok().map(Lookup::Service);
        match self.without_datacenter(labels) {
            [name @ .., "node"] => Id::new(&name.join(".")).ok().map(Lookup::Node),
            [name @ .., "query"] => service(&self.catalog.query(&name.join("."))?.1.service),
            [protocol, "service"] if protocol.starts_with('_') => None,
            [name, tag] | [name, tag, "service"] if name.starts_with('_') && tag.starts_with('_') => {
                service(&name[1..])
            }
            [.., name, "service"] => service(name),
            _ => None,
        }
    }

    /// How many labels stand before the owner of the SOA in an empty answer. A resolver may forward only `service.consul`, and
    /// BIND then refuses the SOA of `consul`.
    pub(super) fn labels_below_apex(&self, labels: &[&str]) -> usize {
        match self.without_datacenter(labels) {
            [name @ .., "service" | "node" | "addr" | "query"] => name.len(),
            _ => labels.len(),
        }
    }

    fn without_datacenter<'a>(&self, labels: &'a [&'a str]) -> &'a [&'a str] {
        labels.split_last().filter(|(last, _)| self.config.is_datacenter(last)).map_or(labels, |(_, rest)| rest)
    }

    /// Its last field is the time to live of negative answers (RFC 2308). No server copies the zone, so the other times
    /// do not matter.
    pub(super) fn soa(&self) -> RData {
        let [server, contact] = ["ns", "hostmaster"].map(|label| self.name(&[label]).unwrap_or_default());
        RData::SOA(SOA::new(server, contact, self.catalog.index.0 as u32, 3600, 600, 86400, self.config.ttl))
    }

    /// A name in the zone; `None` if DNS cannot have it.
    pub(super) fn name(&self, parts: &[&str]) -> Option<Name> {
        host_name(parts.iter().copied().chain([self.origin]))
    }

    /// `tag`: its labels, since a tag can have dots.
    fn service(&self, name: &str, tag: &[&str], kind: RecordType, most: usize) -> Option<Vec<Found>> {
        let service = self.catalog.services.get(name).filter(|service| service.in_dns)?;
        let (serving, wanted) = (service.endpoints.iter().filter(|it| it.is_in_rotation()), tag.join("."));
        let endpoints: Vec<&Endpoint> = serving.clone().filter(|it| tag.is_empty() || it.has_tag(&wanted)).collect();
        if endpoints.is_empty() {
            return serving.flat_map(|it| &it.record.tags).any(|longer| is_below(longer, tag)).then(Vec::new);
        }
        self.records(endpoints, kind, most)
    }

    fn query(&self, labels: &[&str], kind: RecordType, most: usize) -> Option<Vec<Found>> {
        let (_, query) = self.catalog.query(&labels.join("."))?;
        self.catalog.services.get(query.service.to_ascii_lowercase().as_str()).filter(|service| service.in_dns)?;
        let ttl = query.dns_ttl.and_then(|ttl| ttl.0.as_secs().try_into().ok());
        Some(
            self.records(self.catalog.execute(&query), kind, most)?.into_iter().map(|it| Found { ttl, ..it }).collect(),
        )
    }

    /// The shuffled records of endpoints; `None` if there is no endpoint.
    fn records(&self, mut endpoints: Vec<&Endpoint>, kind: RecordType, most: usize) -> Option<Vec<Found>> {
        fastrand::shuffle(&mut endpoints);
        let first = *endpoints.first()?;
        let mut seen = HashSet::new();
        if kind == RecordType::SRV {
            let distinct = endpoints.into_iter().filter(|it| seen.insert((it.address(), it.record.port)));
            return Some(distinct.filter_map(|endpoint| self.srv(endpoint)).take(most).collect());
        }
        let distinct = endpoints.iter().flat_map(|it| addresses(it)).filter(|address| seen.insert((address, 0)));
        let mut addresses = distinct.filter_map(|address| address.parse::<IpAddr>().ok()).peekable();
        Some(match addresses.peek() {
            Some(_) => addresses.filter_map(|address| address_record(address, kind)).take(most).collect(),
            // A name can have one CNAME, and no addresses beside it.
            None => Vec::from_iter(alias(first.address())),
        })
    }

    fn srv(&self, endpoint: &Endpoint) -> Option<Found> {
        let (node, datacenter) = (&endpoint.node, self.config.datacenter.as_str());
        let address = endpoint.address().parse::<IpAddr>().ok();
        let target = match address {
            Some(address) => {
                let is_nodes = endpoint.address() == node.host.address;
                let of_node = is_nodes.then(|| self.name(&[node.name.as_str(), "node", datacenter])).flatten();
                of_node.or_else(|| self.name(&[&to_hex(address), "addr", datacenter]))?
            }
            None => host_name([endpoint.address()])?,
        };
        let weights = endpoint.record.weights;
        let weight = if endpoint.health() == Health::Passing { weights.passing } else { weights.warning };
        let glue = address.map(|address| (target.clone(), address));
        Some(Found { data: RData::SRV(SRV::new(1, weight, endpoint.record.port, target)), glue, ttl: None })
    }
}

/// The longest zone that a name is in, and its labels before that.
pub(super) fn split<'a>(config: &'a DnsConfig, labels: &'a [&'a str]) -> Option<(&'a str, &'a [&'a str])> {
    let before = |zone: &'a str| zone.rsplit('.').try_fold(labels, |rest, label| rest.strip_suffix(&[label]));
    config.zones().filter_map(|zone| Some((zone, before(zone)?))).max_by_key(|(zone, _)| zone.len())
}

/// The PTR record of each address: the name of its node, or else of a service there.
pub(super) fn reverse(catalog: &Catalog, config: &DnsConfig) -> HashMap<IpAddr, RData> {
    let endpoints = catalog.services.values().filter(|service| service.in_dns).flat_map(|service| &service.endpoints);
    let services = endpoints.map(|it| (it.address(), it.record.service.as_str(), "service"));
    let nodes = catalog.nodes.values().map(|it| (it.host.address.as_str(), it.name.as_str(), "node"));
    let names: HashMap<&str, _> = services.chain(nodes).map(|(address, name, kind)| (address, (name, kind))).collect();
    let record = |(address, (name, kind)): (&str, (&str, &str))| {
        Some((address.parse().ok()?, RData::PTR(PTR(host_name([name, kind, &config.datacenter, config.main_zone()])?))))
    };
    names.into_iter().filter_map(record).collect()
}

/// An endpoint's address, and for a dual-stack one the tagged address of the other family.
fn addresses(endpoint: &Endpoint) -> impl Iterator<Item = &str> {
    let family = if endpoint.address().contains(':') { "lan_ipv4" } else { "lan_ipv6" };
    let other = endpoint.record.extra.get("TaggedAddresses").and_then(|all| all[family]["Address"].as_str());
    [endpoint.address()].into_iter().chain(other)
}

fn node_records(node: &Node, kind: RecordType) -> Vec<Found> {
    match node.host.address.parse() {
        Ok(_) if kind == RecordType::TXT => {
            let texts = node.host.meta.iter().map(|(key, value)| format!("{key}={value}"));
            texts.filter_map(|text| Some(RData::TXT(TXT::try_from(text).ok()?).into())).collect()
        }
        Ok(address) => Vec::from_iter(address_record(address, kind)),
        Err(_) => Vec::from_iter(alias(&node.host.address)),
    }
}

fn address_record(address: IpAddr, kind: RecordType) -> Option<Found> {
    Some(RData::from(address)).filter(|data| kind == data.record_type() || kind == RecordType::ANY).map(Found::from)
}

fn alias(host: &str) -> Option<Found> {
    host_name([host]).map(|name| RData::CNAME(CNAME(name)).into())
}

fn host_name<'a>(parts: impl IntoIterator<Item = &'a str>) -> Option<Name> {
    Name::from_labels(parts.into_iter().flat_map(|part| part.split_terminator('.')).map(str::as_bytes)).ok()
}

/// Whether a name with dots ends in these labels.
fn is_below(name: &str, labels: &[&str]) -> bool {
    let mut own = name.rsplit('.');
    labels.iter().rev().all(|label| own.next().is_some_and(|own| own.eq_ignore_ascii_case(label)))
}

fn to_hex(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => format!("{:08x}", address.to_bits()),
        IpAddr::V6(address) => format!("{:032x}", address.to_bits()),
    }
}

fn from_hex(hex: &str) -> Option<IpAddr> {
    match hex.len() {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(hex, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(hex, 16).ok()?).into()),
        _ => None,
    }
}
