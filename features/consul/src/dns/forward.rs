//! Asks other resolvers for names outside the zones. Nothing is cached.

use super::responder::{Response, Transport};
use hickory_proto::op::{Message, MessageType, ResponseCode};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// How long one forwarder may take. Clients usually wait 5 s.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The response with what the first working forwarder answers to `request`.
pub(super) async fn complete(
    mut response: Response,
    mut request: Message,
    forwarders: &[SocketAddr],
    transport: Transport,
) -> Response {
    let ours = &mut response.message;
    // Cookies and other options are for one hop.
    request.edns.clone_from(&ours.edns);
    for forwarder in forwarders {
        if let Ok(Ok(theirs)) = tokio::time::timeout(TIMEOUT, ask(&mut request, *forwarder, transport)).await
            && matches!(theirs.response_code, ResponseCode::NoError | ResponseCode::NXDomain)
        {
            (ours.metadata.response_code, ours.metadata.truncation) = (theirs.response_code, theirs.truncation);
            ours.add_answers(theirs.answers).add_authorities(theirs.authorities);
            return response;
        }
    }
    if ours.answers.is_empty() {
        ours.metadata.response_code = ResponseCode::ServFail;
    }
    response
}

/// Each query has a random id and its own port, so that a forged answer is unlikely to fit (RFC 5452).
async fn ask(request: &mut Message, forwarder: SocketAddr, transport: Transport) -> io::Result<Message> {
    request.metadata.id = u16::from_be_bytes(regrow_sys::random::random_bytes());
    let bytes = request.to_vec().map_err(io::Error::other)?;
    let read = |bytes: &[u8]| {
        let answer = Message::from_vec(bytes).ok().filter(|it| it.message_type == MessageType::Response);
        answer.filter(|answer| answer.id == request.id && answer.queries == request.queries)
    };
    if transport == Transport::Tcp {
        let mut stream = TcpStream::connect(forwarder).await?;
        write_frame(&mut stream, &bytes).await?;
        return read(&read_frame(&mut stream, u16::MAX).await?).ok_or(io::ErrorKind::InvalidData.into());
    }
    let any: IpAddr = if forwarder.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(forwarder).await?;
    socket.send(&bytes).await?;
    let mut buffer = [0; 4096];
    loop {
        let length = socket.recv(&mut buffer).await?;
        if let Some(answer) = read(&buffer[..length]) {
            return Ok(answer);
        }
    }
}

/// Reads a message behind its length, as DNS has it over TCP.
pub(super) async fn read_frame(stream: &mut TcpStream, bytes_max: u16) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    if length > bytes_max {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut message = vec![0; length.into()];
    stream.read_exact(&mut message).await.map(|_| message)
}

pub(super) async fn write_frame(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await
}
