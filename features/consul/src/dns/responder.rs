//! From the bytes of a query to those of its response.

use super::zone::{self, Found, Zone};
use crate::registrations::Catalogs;
use hickory_proto::op::{Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::BinDecodable;
use regrow_agent::config::dns::{AMPLIFICATION_MAX, DnsConfig};
use regrow_control::workers::Lookup;
use regrow_model::Revision;
use regrow_model::registry::Id;
use regrow_scheduler::registry::Catalog;
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

/// Largest query. Real ones have less than 500 bytes.
pub(super) const QUERY_BYTES_MAX: u16 = 1232;
/// Largest response over UDP, if the client asks for so much.
const UDP_BYTES_MAX: usize = 16 << 10;
/// The smallest record: an IPv4 address under a compressed name.
const RECORD_BYTES_MIN: usize = 16;

/// How a query came.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

/// The action to take for a query.
pub(super) enum Reply {
    /// Send this.
    Ready(Response),
    /// Ask the forwarders first, and add what they answer.
    Forward(Response, Box<Message>),
}

/// A response that is not encoded yet.
#[derive(Clone)]
pub(super) struct Response {
    pub(super) message: Message,
    /// Additional records, each with the position of the first answer that needs it.
    glue: Vec<(usize, Record)>,
    bytes_max: usize,
    /// A name that this worker does not follow yet. The response has only what it happens to know.
    pub(super) missing: Option<Lookup>,
}

/// An agent whose catalog has only the names that it follows.
pub(super) trait Worker: Send + Sync {
    fn follows(&self, name: &Lookup) -> bool;

    /// Gives whether the catalog has the name now.
    fn follow(&self, name: Lookup) -> Pin<Box<dyn Future<Output = bool> + Send + '_>>;
}

/// Answers queries from the newest catalog.
pub(super) struct Responder {
    pub(super) config: DnsConfig,
    pub(super) catalogs: Catalogs,
    /// `None`: the catalog has all names.
    pub(super) worker: Option<Box<dyn Worker>>,
    own: Id,
    /// The PTR records of the catalog that was last asked for one.
    reverse: Mutex<(Arc<Catalog>, HashMap<IpAddr, RData>)>,
}

impl Responder {
    pub(super) fn new(config: DnsConfig, catalogs: Catalogs, own: Id) -> Responder {
        Responder { config, catalogs, worker: None, own, reverse: Mutex::default() }
    }

    /// Whether nobody can have forged this source address.
    pub(super) fn trusts(&self, from: IpAddr) -> bool {
        let from = from.to_canonical();
        from.is_loopback() || self.config.trusted.iter().any(|network| network.contains(&from))
    }

    /// `None`: it is no query, and answering it could start a loop between two servers.
    pub(super) fn reply(&self, packet: &[u8], from: IpAddr, transport: Transport) -> Option<Reply> {
        let header = Header::from_bytes(packet).ok().filter(|header| header.message_type == MessageType::Query)?;
        let is_trusted = self.trusts(from);
        let may_forward = is_trusted && !self.config.forwarders.is_empty();
        let mut message = Message::response(header.id, header.op_code);
        message.metadata = Metadata::response_from_request(&header);
        message.metadata.recursion_available = may_forward;
        let mut response = Response { message, glue: Vec::new(), bytes_max: packet.len(), missing: None };
        let is_plain = header.counts.queries == 1 && packet.len() <= usize::from(QUERY_BYTES_MAX);
        let Some(mut request) = is_plain.then(|| Message::from_vec(packet).ok()).flatten() else {
            return Some(response.ending(ResponseCode::FormErr));
        };
        response.bytes_max = match transport {
            Transport::Tcp => u16::MAX.into(),
            Transport::Udp if is_trusted => UDP_BYTES_MAX.min(request.max_payload().into()),
            Transport::Udp => (packet.len() * AMPLIFICATION_MAX).min(request.max_payload().into()),
        };
        response.message.queries.clone_from(&request.queries);
        response.message.edns = request.edns.as_ref().map(|theirs| {
            let mut ours = Edns::new();
            ours.set_max_payload(QUERY_BYTES_MAX).set_dnssec_ok(theirs.flags().dnssec_ok);
            ours
        });
        if let Some(code) = refusal(&request) {
            return Some(response.ending(code));
        }
        let query = request.queries.first_mut()?;
        if !self.answer(query, &mut response) {
            return Some(match may_forward {
                true => Reply::Forward(response, Box::new(request)),
                false => response.ending(ResponseCode::Refused),
            });
        }
        // The resolver of a C library does not follow a CNAME by itself.
        if let Some(RData::CNAME(target)) = response.message.answers.first().map(|record| &record.data)
            && matches!(query.query_type, RecordType::A | RecordType::AAAA)
        {
            query.name = target.0.clone();
            if !self.answer(query, &mut response) && may_forward {
                return Some(Reply::Forward(response, Box::new(request)));
            }
        }
        Some(Reply::Ready(response))
    }

    /// Adds the answer to a response. False if the name is not ours.
    fn answer(&self, Query { name, query_type: kind, .. }: &Query, response: &mut Response) -> bool {
        let (catalog, lower, ttl) = (self.catalogs.borrow().clone(), name.to_lowercase(), self.config.ttl);
        let labels: Vec<&str> = lower.iter().map(|label| str::from_utf8(label).unwrap_or("\0")).collect();
        match zone::split(&self.config, &labels) {
            // The agent has not read the store yet. Resolvers then ask another agent, and cache nothing.
            Some(_) if catalog.index == Revision::ZERO => {
                response.message.metadata.response_code = ResponseCode::ServFail;
            }
            Some((origin, labels)) => {
                let zone = Zone { origin, catalog: &catalog, config: &self.config, own: &self.own };
                let missing = self.worker.as_ref().and_then(|it| zone.lookup(labels).filter(|name| !it.follows(name)));
                // The records of a name that is followed only since this moment are in the next catalog.
                let catalog = self.catalogs.borrow().clone();
                let found =
                    Zone { catalog: &catalog, ..zone }.find(labels, *kind, response.bytes_max / RECORD_BYTES_MIN);
                response.missing = response.missing.take().or(missing);
                if found.as_ref().is_none_or(Vec::is_empty) {
                    let apex = name.trim_to(name.iter().len() - zone.labels_below_apex(labels));
                    response.message.add_authority(Record::from_rdata(apex, ttl, zone.soa()));
                }
                match found {
                    Some(found) => response.add(name, ttl, found),
                    None if response.missing.is_some() => {
                        response.message.metadata.response_code = ResponseCode::ServFail
                    }
                    None => response.message.metadata.response_code = ResponseCode::NXDomain,
                }
            }
            None if labels.last() == Some(&"arpa") && *kind == RecordType::PTR => match self.pointer(catalog, name) {
                Some(data) => response.add(name, ttl, vec![data.into()]),
                None if self.config.forwarders.is_empty() => {
                    response.message.metadata.response_code = ResponseCode::NXDomain;
                }
                None => return false,
            },
            None => return false,
        }
        response.message.metadata.authoritative = true;
        true
    }

    fn pointer(&self, catalog: Arc<Catalog>, name: &Name) -> Option<RData> {
        let address = name.parse_arpa_name().ok().filter(|it| it.prefix_len() == it.max_prefix_len())?.addr();
        let mut reverse = self.reverse.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(&reverse.0, &catalog) {
            *reverse = (catalog.clone(), zone::reverse(&catalog, &self.config));
        }
        reverse.1.get(&address).cloned()
    }
}

/// The error for a well-formed request that is not served.
fn refusal(request: &Message) -> Option<ResponseCode> {
    let query = request.queries.first()?;
    if request.op_code != OpCode::Query {
        Some(ResponseCode::NotImp)
    } else if request.version() > 0 {
        Some(ResponseCode::BADVERS)
    } else {
        let is_transfer = matches!(query.query_type, RecordType::AXFR | RecordType::IXFR);
        (is_transfer || !matches!(query.query_class, DNSClass::IN | DNSClass::ANY)).then_some(ResponseCode::Refused)
    }
}

impl Response {
    fn ending(mut self, code: ResponseCode) -> Reply {
        self.message.metadata.response_code = code;
        Reply::Ready(self)
    }

    fn add(&mut self, name: &Name, ttl: u32, found: Vec<Found>) {
        let mut seen = HashSet::new();
        self.message.answers.reserve(found.len());
        for Found { data, glue, ttl: own_ttl } in found {
            let ttl = own_ttl.unwrap_or(ttl);
            if let Some((target, address)) = glue.filter(|(target, _)| seen.insert(target.clone())) {
                self.glue.push((self.message.answers.len(), Record::from_rdata(target, ttl, address.into())));
            }
            self.message.answers.push(Record::from_rdata(name.clone(), ttl, data));
        }
    }

    /// Its bytes. If they are too many, answers are left out together with their additional records, and TC is set: a
    /// client that cannot use TCP still gets endpoints that it can reach.
    pub(super) fn encode(self) -> Option<Vec<u8>> {
        let Response { mut message, glue, bytes_max, .. } = self;
        let positions: Vec<usize>;
        (positions, message.additionals) = glue.into_iter().unzip();
        loop {
            let bytes = message.to_vec().ok()?;
            // At 64 KiB the encoder stops by itself.
            let counts = Header::from_bytes(&bytes).ok()?.counts;
            let has_all = usize::from(counts.answers) == message.answers.len()
                && usize::from(counts.additionals) == message.additionals.len() + usize::from(message.edns.is_some());
            if has_all && bytes.len() <= bytes_max {
                return Some(bytes);
            }
            // Over TCP there is no better way to ask, and resolvers discard a truncated answer.
            message.metadata.truncation = bytes_max < usize::from(u16::MAX);
            let count = message.answers.len();
            if count == 0 {
                message.authorities.pop()?;
            }
            let kept = if has_all { count * bytes_max / bytes.len() } else { count * 3 / 4 };
            message.answers.truncate(kept);
            message.additionals.truncate(positions.partition_point(|position| *position < kept));
        }
    }
}
