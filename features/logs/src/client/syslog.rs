//! Syslog over TCP or TLS.
//!
//! Syslog has no acknowledgements, and a write to a connection that the server has closed still succeeds. So each batch has
//! a connection of its own, and counts as delivered when the server closes it in response to our close: it has then read all.

use regrow_http::tls::{self, Tls};
use regrow_sys::error::reason;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// Time in which a server that closes unasked, such as a load balancer without backends, gives itself away.
const EARLY_CLOSE: Duration = Duration::from_millis(100);

pub(super) async fn send(url: &str, tls: Tls, messages: &[u8]) -> Result<(), String> {
    let (scheme, address) = url.split_once("://").unwrap_or_default();
    let mut stream = TcpStream::connect(address).await.map_err(|error| reason(&error))?;
    let delivered = if scheme == "tls" {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        deliver(tls::secure(&mut stream, host, tls).await?, messages).await
    } else {
        deliver(&mut stream, messages).await
    };
    delivered.and_then(|()| stream.take_error()?.map_or(Ok(()), Err)).map_err(|error| reason(&error))
}

async fn deliver(mut stream: impl AsyncRead + AsyncWrite + Unpin, messages: &[u8]) -> io::Result<()> {
    stream.write_all(messages).await?;
    stream.flush().await?;
    if let Ok(closed) = tokio::time::timeout(EARLY_CLOSE, until_closed(&mut stream)).await {
        return closed.and(Err(io::Error::other("the server closed the connection")));
    }
    stream.shutdown().await?;
    until_closed(&mut stream).await
}

async fn until_closed(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    match stream.read_u8().await {
        Ok(_) => Err(io::Error::other("the server sent a response, so it does not speak syslog")),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
        Err(error) => Err(error),
    }
}
