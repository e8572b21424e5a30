//! A TCP connection, with or without TLS, from which only a bounded number of bytes is read.

use super::Endpoint;
use bytes::{Bytes, BytesMut};
use regrow_http::tls::{self, Tls, Trust};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

/// Most bytes that one run of a check reads.
pub(super) const READ_BYTES_MAX: usize = 128 << 10;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// It does not read ahead, so TLS can start between two messages.
pub(super) struct Connection {
    stream: Box<dyn Stream>,
    bytes_left: usize,
    is_encrypted: bool,
    /// The server is on this machine, so nobody is in between.
    is_local: bool,
}

/// How a check of a database uses TLS.
#[derive(Clone, Copy)]
pub(super) struct Encryption {
    pub(super) is_required: bool,
    pub(super) skip_verify: bool,
}

impl Connection {
    pub(super) async fn open(endpoint: Endpoint<'_>) -> Result<Connection, String> {
        let stream = TcpStream::connect((endpoint.host, endpoint.port)).await.map_err(reason)?;
        stream.set_nodelay(true).map_err(reason)?;
        let server = stream.peer_addr().map_err(reason)?.ip();
        let is_local = server.is_loopback() || server == stream.local_addr().map_err(reason)?.ip();
        Ok(Connection { stream: Box::new(stream), bytes_left: READ_BYTES_MAX, is_encrypted: false, is_local })
    }

    /// Databases make their own certificates, so only that of another machine is verified.
    pub(super) async fn start_database_tls(self, host: &str, encryption: Encryption) -> Result<Connection, String> {
        let trust = Trust::system_unless(encryption.skip_verify || self.is_local);
        self.start_tls(host, Tls::new(trust)).await
    }

    pub(super) async fn start_tls(self, host: &str, settings: Tls) -> Result<Connection, String> {
        let stream = tls::secure(self.stream, host, settings).await.map_err(|why| format!("TLS failed: {why}"))?;
        Ok(Connection {
            stream: Box::new(stream),
            bytes_left: self.bytes_left,
            is_encrypted: true,
            is_local: self.is_local,
        })
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    /// The stream for a library that does its own reading. It ends at the bound.
    pub(super) fn into_stream(self) -> impl Stream {
        let (reader, writer) = tokio::io::split(self.stream);
        tokio::io::join(reader.take(self.bytes_left as u64), writer)
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.stream.write_all(bytes).await.map_err(reason)?;
        self.stream.flush().await.map_err(reason)
    }

    pub(super) async fn read_exact(&mut self, length: usize) -> Result<Bytes, String> {
        self.count(length)?;
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes).await.map_err(reason)?;
        Ok(bytes.into())
    }

    /// Appends at least one byte to `buffer`.
    pub(super) async fn read_more(&mut self, buffer: &mut BytesMut) -> Result<(), String> {
        match self.stream.read_buf(buffer).await.map_err(reason)? {
            0 => Err(reason(io::ErrorKind::UnexpectedEof.into())),
            length => self.count(length),
        }
    }

    fn count(&mut self, length: usize) -> Result<(), String> {
        let too_long = || format!("the answer is longer than {} KiB", READ_BYTES_MAX >> 10);
        self.bytes_left = self.bytes_left.checked_sub(length).ok_or_else(too_long)?;
        Ok(())
    }
}

pub(super) fn reason(source: io::Error) -> String {
    match source.kind() {
        io::ErrorKind::UnexpectedEof => "the server closed the connection".to_owned(),
        _ => regrow_sys::error::reason(&source),
    }
}
