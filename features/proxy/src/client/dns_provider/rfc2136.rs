//! Queries and signed dynamic updates at a primary name server, over TCP. Source: RFC 2136, and RFC 8945 for the signatures.

use super::error::{ApiError, ProviderError};
use super::record::{Record, RecordType};
use crate::client::resolver::lookup;
use base64::prelude::{BASE64_STANDARD, Engine};
use hickory_proto::op::{Message, Query, ResponseCode, update_message};
use hickory_proto::rr::rdata::{CNAME, TXT, tsig};
use hickory_proto::rr::{self, Name, RData, RecordSet, TSigner};
use regrow_model::spec::{PublicDns, TsigAlgorithm};
use regrow_text::Secret;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The difference between the clocks that a signature allows. Source: RFC 8945, section 10.
const FUDGE_SECONDS: u16 = 300;

pub(super) struct NameServer {
    pub(super) zone: String,
    address: SocketAddr,
    signer: TSigner,
}

impl NameServer {
    pub(super) async fn new(settings: &PublicDns, token: &Secret, zone: String) -> Result<NameServer, ProviderError> {
        let signer = signer(settings, token)?;
        let (host, port) = settings.server_address().ok_or(ProviderError::NoServer)?;
        let addresses = lookup(&host).await.map_err(ProviderError::ServerLookup)?;
        let address = addresses.first().ok_or(ProviderError::NoServerAddress)?;
        Ok(NameServer { zone, address: SocketAddr::new(*address, port), signer })
    }

    pub(super) async fn list(&self, name: &str, kind: RecordType) -> Result<Vec<Record>, ApiError> {
        let owner = absolute(name)?;
        let mut query = Message::query();
        query.add_query(Query::query(owner.clone(), wire_type(kind)));
        let response = Message::from_vec(&self.exchange(&query).await?).map_err(ApiError::failed)?;
        if response.metadata.response_code != ResponseCode::NXDomain {
            check(response.metadata.response_code)?;
        }
        // The response for an alias also has the records of its target.
        let own = response.answers.iter().filter(|it| it.name == owner && it.record_type() == wire_type(kind));
        own.map(|it| Record::parse(kind, &it.data.to_string())).collect()
    }

    pub(super) async fn add(&self, name: &str, kind: RecordType, records: &[Record], ttl: u32) -> Result<(), ApiError> {
        let (set, zone) = self.record_set(name, kind, records, ttl)?;
        self.update(update_message::append(set, zone, false, false)).await
    }

    pub(super) async fn remove(&self, name: &str, kind: RecordType, records: &[Record]) -> Result<(), ApiError> {
        let (set, zone) = self.record_set(name, kind, records, 0)?;
        self.update(update_message::delete_by_rdata(set, zone, false)).await
    }

    /// The set, and the zone that it is in.
    fn record_set(
        &self,
        name: &str,
        kind: RecordType,
        records: &[Record],
        ttl: u32,
    ) -> Result<(RecordSet, Name), ApiError> {
        let owner = absolute(name)?;
        let zone = absolute(&self.zone)?;
        if !zone.zone_of(&owner) {
            return Err(ApiError::NotFound);
        }
        let mut set = RecordSet::with_ttl(owner, wire_type(kind), ttl);
        for record in records {
            set.add_rdata(match record {
                Record::Address(address) => RData::from(*address),
                Record::Alias(target) => RData::CNAME(CNAME(absolute(target)?)),
                Record::Text(text) => RData::TXT(TXT::try_from(text.clone()).map_err(ApiError::failed)?),
            });
        }
        Ok((set, zone))
    }

    async fn update(&self, mut update: Message) -> Result<(), ApiError> {
        let now = jiff::Timestamp::now().as_second().unsigned_abs();
        let verifier = update.finalize(&self.signer, now).map_err(ApiError::failed)?;
        let bytes = self.exchange(&update).await?;
        // A server cannot sign its response to a key that it does not know.
        let response = verifier.and_then(|mut it| it.verify(&bytes).ok()).ok_or(ApiError::WrongKey)?;
        check(response.metadata.response_code)
    }

    async fn exchange(&self, request: &Message) -> Result<Vec<u8>, ApiError> {
        let request = request.to_vec().map_err(ApiError::failed)?;
        let response = exchange(self.address, &request).await;
        response.map_err(|error| ApiError::Failed(format!("{}: {}", self.address, regrow_sys::error::reason(&error))))
    }
}

/// Each message follows its length. Source: RFC 1035, section 4.2.2.
async fn exchange(server: SocketAddr, request: &[u8]) -> io::Result<Vec<u8>> {
    let length = u16::try_from(request.len()).map_err(io::Error::other)?;
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&length.to_be_bytes(), request].concat()).await?;
    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    Ok(response)
}

fn signer(settings: &PublicDns, token: &Secret) -> Result<TSigner, ProviderError> {
    let secret = BASE64_STANDARD.decode(token.expose()).map_err(|_| ProviderError::TsigSecret)?;
    let name = Name::from_ascii(settings.key.as_deref().unwrap_or_default()).map_err(|_| ProviderError::TsigName)?;
    let algorithm = match settings.algorithm.unwrap_or_default() {
        TsigAlgorithm::Sha256 => tsig::TsigAlgorithm::HmacSha256,
        TsigAlgorithm::Sha384 => tsig::TsigAlgorithm::HmacSha384,
        TsigAlgorithm::Sha512 => tsig::TsigAlgorithm::HmacSha512,
    };
    Ok(TSigner::new(secret, algorithm, name, FUDGE_SECONDS).expect("ring has these algorithms"))
}

fn check(code: ResponseCode) -> Result<(), ApiError> {
    match code {
        ResponseCode::NoError => Ok(()),
        ResponseCode::Refused | ResponseCode::NotAuth => Err(ApiError::Refused),
        other => Err(ApiError::failed(other)),
    }
}

fn absolute(name: &str) -> Result<Name, ApiError> {
    Name::from_ascii(format!("{name}.")).map_err(ApiError::failed)
}

fn wire_type(kind: RecordType) -> rr::RecordType {
    match kind {
        RecordType::A => rr::RecordType::A,
        RecordType::Aaaa => rr::RecordType::AAAA,
        RecordType::Cname => rr::RecordType::CNAME,
        RecordType::Txt => rr::RecordType::TXT,
    }
}
