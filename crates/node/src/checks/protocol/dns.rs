//! The `dns` check: the server answers a query with a record of the requested type. Source: RFC 1035.

use super::connection::Connection;
use super::{Endpoint, udp};
use bytes::Buf;
use hickory_proto::ProtoError;
use hickory_proto::op::{Message, MessageType, Query, ResponseCode};
use hickory_proto::rr::{Name, RData};
use regrow_model::spec::protocol::Dns;

pub(super) async fn check(options: &Dns, endpoint: Endpoint<'_>) -> Result<String, String> {
    judge(
        options,
        &ask((endpoint.host, endpoint.port), &options.name, options.record_type.as_str(), options.tcp).await?,
    )
}

/// Sends a query, over TCP if `tcp` or if the answer is truncated. It has no time limit.
pub(crate) async fn ask(
    (host, port): (&str, u16),
    name: &str,
    record_type: &str,
    tcp: bool,
) -> Result<Message, String> {
    let (id, query) = encode(name, record_type).map_err(|error| format!("cannot ask for {name}: {error}"))?;
    let endpoint = Endpoint { host, port };
    if !tcp {
        let response = decode(id, &udp::exchange(&udp::resolve(endpoint).await?, &query).await?)?;
        if !response.metadata.truncation {
            return Ok(response);
        }
    }
    let mut connection = Connection::open(endpoint).await?;
    connection.write(&[&(query.len() as u16).to_be_bytes(), query.as_slice()].concat()).await?;
    let length = connection.read_exact(2).await?.get_u16();
    decode(id, &connection.read_exact(length.into()).await?)
}

fn encode(name: &str, record_type: &str) -> Result<(u16, Vec<u8>), ProtoError> {
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(Name::from_ascii(name)?, record_type.parse()?));
    Ok((message.metadata.id, message.to_vec()?))
}

fn decode(id: u16, bytes: &[u8]) -> Result<Message, String> {
    Message::from_vec(bytes)
        .ok()
        .filter(|message| message.metadata.id == id && message.metadata.message_type == MessageType::Response)
        .ok_or_else(|| "the answer is not a DNS response to the query".to_owned())
}

fn judge(options: &Dns, response: &Message) -> Result<String, String> {
    let (name, record_type) = (&options.name, options.record_type.as_str());
    match response.metadata.response_code {
        ResponseCode::NoError => {}
        ResponseCode::NXDomain => return Err(format!("{name} does not exist (NXDOMAIN)")),
        ResponseCode::Refused => return Err(format!("the server refuses the query for {name} (REFUSED)")),
        ResponseCode::ServFail => return Err(format!("the server cannot resolve {name} (SERVFAIL)")),
        code => return Err(format!("the query for {name} failed: {code}")),
    }
    let records = response.answers.iter().filter(|record| <&str>::from(record.record_type()) == record_type);
    let values: Vec<&RData> = records.map(|record| &record.data).collect();
    if values.is_empty() {
        return Err(format!("{name} has no {record_type} record"));
    }
    // Servers rotate their records; sorted, the text stays the same.
    let mut found: Vec<String> = values.iter().map(ToString::to_string).collect();
    found.sort();
    let found = found.join(", ");
    match &options.expect {
        Some(expected) if !values.iter().any(|value| is_expected(value, expected)) => {
            Err(format!("{name} has no {record_type} record {expected}, only {found}"))
        }
        Some(_) | None => Ok(format!("{name} {record_type} {found}")),
    }
}

fn is_expected(value: &RData, expected: &str) -> bool {
    match value {
        RData::AAAA(address) => expected.parse() == Ok(address.0),
        RData::TXT(text) => text.to_string() == expected,
        other => other.to_string().trim_end_matches('.').eq_ignore_ascii_case(expected.trim_end_matches('.')),
    }
}
